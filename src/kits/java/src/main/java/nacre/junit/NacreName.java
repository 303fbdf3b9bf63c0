package nacre.junit;

import java.util.Objects;

/**
 * The name of a service or a configuration with its group and namespace, as in
 * {@code NacreName.of("orders").inGroup("shop").inNamespace("dev")}. It never changes.
 */
public final class NacreName {
    private final String name;
    private final String group;
    private final String namespace;

    private NacreName(String name, String group, String namespace) {
        this.name = Objects.requireNonNull(name, "name");
        this.group = group;
        this.namespace = namespace;
    }

    /** Returns the name of a service or a data ID, in the default group of the public namespace. */
    public static NacreName of(String name) {
        return new NacreName(name, null, null);
    }

    /** Returns this name in another group. */
    public NacreName inGroup(String other) {
        return new NacreName(name, other, namespace);
    }

    /** Returns this name in the namespace with this ID. */
    public NacreName inNamespace(String id) {
        return new NacreName(name, group, id);
    }

    /** Begins the argument of a verb, which has the name in this field. */
    Json as(String field) {
        return new Json().with(field, name).with("group", group).with("namespace", namespace);
    }
}
