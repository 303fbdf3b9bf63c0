package nacre.junit;

import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.TreeMap;

/**
 * An instance of a service, as the registry had it at one moment, or as a test wants to register it:
 * {@code NacreInstance.at("127.0.0.1", 8080).withWeight(2)}. It never changes.
 */
public final class NacreInstance {
    private final String ip;
    private final int port;
    private final String cluster;
    private final double weight;
    private final Map<String, String> metadata;
    private final boolean isHealthy;
    private final boolean isEnabled;
    private final boolean isEphemeral;

    NacreInstance(Json fields) {
        ip = fields.text("ip");
        port = fields.number("port").intValue();
        cluster = fields.text("cluster");
        weight = fields.number("weight").doubleValue();
        metadata = Collections.unmodifiableMap(new TreeMap<>(fields.texts("metadata")));
        isHealthy = fields.is("healthy");
        isEnabled = fields.is("enabled");
        isEphemeral = fields.is("ephemeral");
    }

    /** Returns a healthy, enabled and ephemeral instance in the cluster {@code DEFAULT}, with the weight 1. */
    public static NacreInstance at(String ip, int port) {
        Json fields = new Json().with("ip", Objects.requireNonNull(ip, "ip")).with("port", port);
        fields.with("cluster", "DEFAULT").with("weight", 1).with("metadata", new Json());
        return new NacreInstance(fields.with("healthy", true).with("enabled", true).with("ephemeral", true));
    }

    /** Returns this instance in another cluster of its service. */
    public NacreInstance withCluster(String name) {
        return changed("cluster", name);
    }

    /** Returns this instance with another weight. */
    public NacreInstance withWeight(double other) {
        return changed("weight", other);
    }

    /** Returns this instance with one more entry in its metadata. */
    public NacreInstance withMetadata(String key, String value) {
        return changed("metadata", metadataAsJson().with(key, value));
    }

    public String ip() {
        return ip;
    }

    public int port() {
        return port;
    }

    public String cluster() {
        return cluster;
    }

    public double weight() {
        return weight;
    }

    public Map<String, String> metadata() {
        return metadata;
    }

    public boolean isHealthy() {
        return isHealthy;
    }

    public boolean isEnabled() {
        return isEnabled;
    }

    public boolean isEphemeral() {
        return isEphemeral;
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof NacreInstance && values().equals(((NacreInstance) other).values());
    }

    @Override
    public int hashCode() {
        return values().hashCode();
    }

    @Override
    public String toString() {
        return allFields().toString();
    }

    /** Adds the fields that tell this instance from the others of its service. */
    Json addKey(Json fields) {
        return fields.with("ip", ip).with("port", port).with("cluster", cluster);
    }

    Json addRegistration(Json fields) {
        return addKey(fields).with("weight", weight).with("metadata", metadataAsJson());
    }

    private NacreInstance changed(String field, Object value) {
        return new NacreInstance(allFields().with(field, value));
    }

    private Json allFields() {
        Json fields = addRegistration(new Json());
        return fields.with("healthy", isHealthy).with("enabled", isEnabled).with("ephemeral", isEphemeral);
    }

    private Json metadataAsJson() {
        Json entries = new Json();
        metadata.forEach(entries::with);
        return entries;
    }

    private List<Object> values() {
        return Arrays.asList(ip, port, cluster, weight, metadata, isHealthy, isEnabled, isEphemeral);
    }
}
