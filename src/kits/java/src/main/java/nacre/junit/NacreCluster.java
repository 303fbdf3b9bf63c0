package nacre.junit;

import java.security.SecureRandom;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Base64;
import java.util.Collections;
import java.util.List;
import java.util.Locale;
import java.util.Properties;
import java.util.UUID;
import java.util.function.Function;
import java.util.stream.Collectors;

/**
 * Three nodes that form a cluster on 127.0.0.1. {@link NacreTest} passes one to a test, and
 * {@link Nacre.Builder#startCluster()} makes one anywhere else.
 *
 * <p>A verb of the cluster acts on all members that run. To let one of them fail, call that of
 * {@link #memberOf(String)}. A start waits until the cluster is settled.
 */
public final class NacreCluster extends NacreRegistry {
    private static final int SIZE = 3;
    private static final int TOKEN_KEY_BYTES = 32;

    private final List<Nacre> members = new ArrayList<>();
    private final Holders holders = new Holders();

    /** What a client does: it provides a service, subscribes to one, or listens to a configuration. */
    public enum Role { PROVIDER, SUBSCRIBER, LISTENER }

    private NacreCluster() {
        super(null);
    }

    static NacreCluster create(List<String> flags, Properties properties) {
        NacreCluster cluster = new NacreCluster();
        try {
            cluster.addMembers(flags, withSecrets(properties));
            cluster.start();
            return cluster;
        } catch (RuntimeException error) {
            cluster.close();
            throw error;
        }
    }

    /** Returns the addresses of all members, joined by commas, as a Nacos client takes them. */
    @Override
    public String address() {
        return members.stream().map(Nacre::address).collect(Collectors.joining(","));
    }

    /** Returns the three members, also those that are down. */
    @Override
    public List<Nacre> nodes() {
        return Collections.unmodifiableList(members);
    }

    /** Waits up to a minute until a provider of a service is connected, and returns its member. */
    public Nacre memberOf(String service) {
        return memberOf(service, Role.PROVIDER);
    }

    /** See {@link #memberOf(NacreName, Role)}. */
    public Nacre memberOf(String name, Role role) {
        return memberOf(NacreName.of(name), role);
    }

    /** Waits up to a minute, see {@link #memberOf(NacreName, Role, Duration)}. */
    public Nacre memberOf(NacreName name, Role role) {
        return memberOf(name, role, Waiting.LIMIT);
    }

    /** Waits until a client of a service or a data ID is connected, and returns its member, or the first of several. */
    public Nacre memberOf(NacreName name, Role role, Duration timeout) {
        Json asked = name.as("name").with("role", role.name().toLowerCase(Locale.ROOT));
        return Waiting.poll(() -> {
            synchronized (lock) {
                for (Nacre member : running()) {
                    if (member.runner.tell("connected " + asked).is("connected")) {
                        return member;
                    }
                }
            }
            throw new Waiting.NotYet("no " + asked.text("role") + " of " + asked.text("name")
                + " is connected; over HTTP, only listeners stay with a member");
        }, timeout);
    }

    @Override
    public void kill() {
        synchronized (lock) {
            members.forEach(Nacre::kill);
        }
    }

    @Override
    public void stop() {
        synchronized (lock) {
            members.forEach(Nacre::stop);
        }
    }

    /** Starts the members that are down, and waits until the cluster is settled. To forget, all must be down. */
    @Override
    public void start(boolean forget, Hold hold) {
        synchronized (lock) {
            List<Runner> down = members.stream().map(member -> member.runner).collect(Collectors.toList());
            down.removeIf(Runner::isRunning);
            if (down.size() < SIZE && forget) {
                throw new NacreException("a running member would keep the instances; call kill() first, or restart()");
            }
            if (down.size() < SIZE && hold == HOLD) {
                tellAll("hold");
            }
            recovery.callRoll();
            // A new member is only ready once it has met the others.
            Runner.startTogether(down, forget, hold);
            Waiting.until(() -> askAll(members, "settled"));
        }
    }

    @Override
    public String journal() {
        return ofEachMember(Nacre::journal);
    }

    @Override
    public String log() {
        return ofEachMember(Nacre::log);
    }

    @Override
    public void close() {
        synchronized (lock) {
            members.forEach(Nacre::close);
            holders.release();
        }
    }

    @Override
    void checkStart(boolean forget, Hold hold) {
        members.forEach(member -> member.checkStart(false, hold));
    }

    @Override
    void recover() {
        synchronized (lock) {
            recovery.conclude();
            start();
            heal();
        }
    }

    /** Each member must know the ports of all before it starts, so the kit picks them. */
    private void addMembers(List<String> flags, Properties properties) {
        List<Integer> ports = holders.pick(SIZE);
        for (int own : ports) {
            List<String> words = new ArrayList<>(flags);
            Collections.addAll(words, "--port", Integer.toString(own));
            for (int port : ports) {
                Collections.addAll(words, "--member", Holders.HOST + ":" + port);
            }
            Nacre member = new Nacre(words, this);
            members.add(member);
            member.runner.configure(properties);
        }
    }

    private String ofEachMember(Function<Nacre, String> text) {
        return members.stream()
            .map(member -> "member " + member.address() + "\n" + text.apply(member))
            .collect(Collectors.joining("\n"));
    }

    /** Adds what members must share for logins, unless the test has set it under any of its names. */
    private static Properties withSecrets(Properties given) {
        Properties all = new Properties();
        all.putAll(given);
        if (!mentions(given, "tokensecretkey")) {
            byte[] key = new byte[TOKEN_KEY_BYTES];
            new SecureRandom().nextBytes(key);
            all.setProperty("nacos.core.auth.default.token.secret.key", Base64.getEncoder().encodeToString(key));
        }
        if (!mentions(given, "serveridentity")) {
            all.setProperty("nacos.core.auth.server.identity.key", "nacre-kit");
            all.setProperty("nacos.core.auth.server.identity.value", UUID.randomUUID().toString());
        }
        return all;
    }

    private static boolean mentions(Properties given, String letters) {
        return given.stringPropertyNames().stream()
            .anyMatch(name -> name.toLowerCase(Locale.ROOT).replaceAll("[^a-z]", "").contains(letters));
    }
}
