package nacre.junit;

import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.function.Supplier;

/**
 * The verbs that a {@link Nacre} and a {@link NacreCluster} have in common. Any thread may call them. They go through
 * the standard input of the program and use no socket, so they work during every fault.
 *
 * <p>Once the condition of a wait holds, the wait goes on until the clients have the result. That takes at most 3 s
 * plus the delay of {@code slow}, ends with the timeout, and throws no exception.
 */
public abstract class NacreRegistry implements AutoCloseable {
    /** Names the argument in {@code restart(FORGET)}: the ephemeral instances are lost, as in Nacos. */
    public static final boolean FORGET = true;
    /** Names the argument in {@code restart(FORGET, HOLD)}: clients can't register until {@link #heal()}. */
    public static final Hold HOLD = Hold.REGISTRATIONS;

    /** What a start holds back. This is no boolean, so that {@code restart(HOLD)} can't mean {@link #FORGET}. */
    public enum Hold { NOTHING, REGISTRATIONS }

    /** A call waits for a restart that another thread has begun. A cluster shares this lock with its members. */
    final Object lock;
    final Recovery recovery;

    /** The cluster is null unless this is one of its members. */
    NacreRegistry(NacreRegistry cluster) {
        lock = cluster == null ? new Object() : cluster.lock;
        recovery = cluster == null ? new Recovery() : cluster.recovery;
    }

    /** Returns what a Nacos client connects to, such as {@code 127.0.0.1:41235}. A restart doesn't change it. */
    public abstract String address();

    /** Ends what runs as {@code kill -9} does. The ports then refuse, and Linux keeps them reserved. */
    public abstract void kill();

    /** Ends what runs in order, as SIGTERM does, and waits for that. */
    public abstract void stop();

    /** Starts what is down with all its data, and waits until it is ready. */
    public void start() {
        start(false, Hold.NOTHING);
    }

    /** Starts what is down, see {@link #FORGET}. */
    public void start(boolean forget) {
        start(forget, Hold.NOTHING);
    }

    /** Starts what is down, see {@link #HOLD}. */
    public void start(Hold hold) {
        start(false, hold);
    }

    /** Starts what is down, see {@link #FORGET} and {@link #HOLD}. */
    public abstract void start(boolean forget, Hold hold);

    /** Kills and starts again with all data. */
    public void restart() {
        restart(false, Hold.NOTHING);
    }

    /** Kills and starts again, see {@link #FORGET}. */
    public void restart(boolean forget) {
        restart(forget, Hold.NOTHING);
    }

    /** Kills and starts again, see {@link #HOLD}. */
    public void restart(Hold hold) {
        restart(false, hold);
    }

    /** Kills and starts again, see {@link #FORGET} and {@link #HOLD}. */
    public void restart(boolean forget, Hold hold) {
        synchronized (lock) {
            checkStart(forget, hold);
            kill();
            start(forget, hold);
        }
    }

    /** Keeps the connections of clients open, but reads and sends nothing until {@link #heal()}. Nothing expires. */
    public void hang() {
        beginFault("hang");
    }

    /** Delays every answer and push by so many milliseconds until {@link #heal()}. */
    public void slow(long ms) {
        beginFault("slow " + ms);
    }

    /** Delays every answer and push until {@link #heal()}. */
    public void slow(Duration delay) {
        slow(delay.toMillis());
    }

    /** Resets the connections of clients, and each new one until {@link #heal()}. Instances expire as usual. */
    public void cut() {
        beginFault("cut");
    }

    /** Answers every request with the error of a starting Nacos until {@link #heal()}. Connections stay open. */
    public void fail() {
        beginFault("fail");
    }

    /** Ends {@code hang}, {@code slow}, {@code cut}, {@code fail} and {@link #HOLD}. What is down stays down. */
    public void heal() {
        synchronized (lock) {
            if (!nodes().stream().allMatch(node -> node.runner.isDown())) {
                recovery.callRoll();
                tellAll("heal");
            }
        }
    }

    /** Creates or changes a configuration in the default group of the public namespace. */
    public void publish(String dataId, String content) {
        publish(NacreName.of(dataId), content);
    }

    /** Creates or changes a configuration. */
    public void publish(NacreName dataId, String content) {
        publish(dataId, content, null);
    }

    /** Creates or changes a configuration with a type such as {@code yaml}. */
    public void publish(NacreName dataId, String content, String type) {
        Objects.requireNonNull(content, "content");
        tellOne("publish " + dataId.as("dataId").with("content", content).with("type", type));
    }

    /** See {@link #register(NacreName, NacreInstance)}. */
    public void register(String service, String ip, int port) {
        register(service, NacreInstance.at(ip, port));
    }

    /** See {@link #register(NacreName, NacreInstance)}. */
    public void register(String service, NacreInstance instance) {
        register(NacreName.of(service), instance);
    }

    /** Adds an ephemeral instance that needs no beats. It stays healthy until it is deregistered or forgotten. */
    public void register(NacreName service, NacreInstance instance) {
        tellOne("register " + instance.addRegistration(service.as("service")));
        awaitAgreement(service, instance);
    }

    /** Removes an instance from the cluster {@code DEFAULT} of a service. */
    public void deregister(String service, String ip, int port) {
        deregister(service, NacreInstance.at(ip, port));
    }

    /** See {@link #deregister(NacreName, NacreInstance)}. */
    public void deregister(String service, NacreInstance instance) {
        deregister(NacreName.of(service), instance);
    }

    /** Removes the ephemeral instance with this address and cluster, or else the persistent one. */
    public void deregister(NacreName service, NacreInstance instance) {
        tellOne("deregister " + instance.addKey(service.as("service")));
        awaitAgreement(service, instance);
    }

    /** See {@link #instances(NacreName)}. */
    public List<NacreInstance> instances(String service) {
        return instances(NacreName.of(service));
    }

    /** Returns the sorted instances of a service, also the unhealthy and the disabled ones. */
    public List<NacreInstance> instances(NacreName service) {
        return instancesIn(tellOne("instances " + service.as("service")));
    }

    /** Waits up to a minute for exactly one usable instance. */
    public List<NacreInstance> waitFor(String service) {
        return waitFor(service, 1);
    }

    /** Waits up to a minute for exactly so many usable instances. */
    public List<NacreInstance> waitFor(String service, int count) {
        return waitFor(service, count, 0);
    }

    /** Waits up to a minute for exactly so many usable instances, and at least so many subscribers. */
    public List<NacreInstance> waitFor(String service, int count, int subscribers) {
        return waitFor(service, count, subscribers, Waiting.LIMIT);
    }

    /** See {@link #waitFor(NacreName, int, int, Duration)}. */
    public List<NacreInstance> waitFor(String service, int count, int subscribers, Duration timeout) {
        return waitFor(NacreName.of(service), count, subscribers, timeout);
    }

    /** Waits up to a minute for exactly one usable instance. */
    public List<NacreInstance> waitFor(NacreName service) {
        return waitFor(service, 1);
    }

    /** Waits up to a minute for exactly so many usable instances. */
    public List<NacreInstance> waitFor(NacreName service, int count) {
        return waitFor(service, count, 0);
    }

    /** Waits up to a minute for exactly so many usable instances, and at least so many subscribers. */
    public List<NacreInstance> waitFor(NacreName service, int count, int subscribers) {
        return waitFor(service, count, subscribers, Waiting.LIMIT);
    }

    /**
     * Waits until exactly {@code count} instances are healthy and enabled, and returns them. At least
     * {@code subscribers} clients must subscribe to the service. After the timeout, a {@link NacreException} says what
     * was there instead.
     */
    public List<NacreInstance> waitFor(NacreName service, int count, int subscribers, Duration timeout) {
        String line = "expect " + service.as("service").with("count", count).with("subscribers", subscribers);
        return instancesIn(await(() -> askAll(running(), line), service.as("service").with("count", count), timeout));
    }

    /** Waits up to a minute for a listener. */
    public void waitForListeners(String dataId) {
        waitForListeners(dataId, 1);
    }

    /** Waits up to a minute for at least so many listeners. */
    public void waitForListeners(String dataId, int count) {
        waitForListeners(dataId, count, Waiting.LIMIT);
    }

    /** See {@link #waitForListeners(NacreName, int, Duration)}. */
    public void waitForListeners(String dataId, int count, Duration timeout) {
        waitForListeners(NacreName.of(dataId), count, timeout);
    }

    /** Waits up to a minute for a listener. */
    public void waitForListeners(NacreName dataId) {
        waitForListeners(dataId, 1);
    }

    /** Waits up to a minute for at least so many listeners. */
    public void waitForListeners(NacreName dataId, int count) {
        waitForListeners(dataId, count, Waiting.LIMIT);
    }

    /**
     * Waits until at least {@code count} clients listen to a configuration. Some only begin 5 s after their start.
     * After the timeout, a {@link NacreException} says what was there instead.
     */
    public void waitForListeners(NacreName dataId, int count, Duration timeout) {
        String line = "listeners " + dataId.as("dataId").with("count", count);
        await(() -> askAll(running(), line), dataId.as("dataId"), timeout);
    }

    /** Waits up to a minute, see {@link #waitForRecovery(Duration)}. */
    public List<String> waitForRecovery() {
        return waitForRecovery(Waiting.LIMIT);
    }

    /**
     * Waits until clients have brought back all that they had before the fault, and returns its description. That is
     * their ephemeral instances, subscriptions and listeners, in the whole cluster. What a node has restored doesn't
     * count. A usable instance must be usable again, unless the test has taken it offline. After the timeout, a
     * {@link NacreException} names what is missing. If clients had nothing, the call prints a warning to
     * {@code System.err}.
     */
    public List<String> waitForRecovery(Duration timeout) {
        List<String> back = await(recovery::check, new Json(), timeout);
        if (back.isEmpty()) {
            System.err.println("WARNING from " + this + ": " + Recovery.NOTHING_AWAITED);
        }
        return back;
    }

    /** Returns the latest changes and starts, one in each line, or why they can't be read. It may be down. */
    public abstract String journal();

    /** Returns what was logged since the last start. */
    public abstract String log();

    /** Ends everything for good, and removes the folders. */
    @Override
    public abstract void close();

    @Override
    public String toString() {
        return "nacre at " + address();
    }

    /** Returns all nodes, also those that are down. */
    abstract List<Nacre> nodes();

    /** Throws if such a start can't work, so that a restart kills nothing in vain. */
    abstract void checkStart(boolean forget, Hold hold);

    /** Undoes the faults of a test, so that the next one finds everything running. */
    abstract void recover();

    /** Returns the answer of one of the nodes if all of them agree to a line, or else throws {@link Waiting.NotYet}. */
    final Json askAll(List<Nacre> asked, String line) {
        Json answer = null;
        for (Nacre node : asked) {
            answer = node.runner.ask(line);
            if (!answer.is("ok")) {
                throw new Waiting.NotYet(answer.text("error") + (node == this ? "" : " (at " + node.address() + ")"));
            }
        }
        return answer;
    }

    final void tellAll(String line) {
        synchronized (lock) {
            running().forEach(node -> node.runner.tell(line));
        }
    }

    /** Repeats an attempt until it succeeds, and then waits for the clients of all members, within one timeout. */
    private <T> T await(Supplier<T> attempt, Json name, Duration timeout) {
        long start = System.nanoTime();
        T result = Waiting.poll(() -> {
            synchronized (lock) {
                return attempt.get();
            }
        }, timeout);
        long met = System.nanoTime();
        List<Runner> behind = new ArrayList<>(recovery.nodes);
        while (!behind.isEmpty()) {
            behind.removeIf(node -> {
                synchronized (lock) {
                    return Waiting.isOver(start, timeout) || !node.isDelivering(name, met, timeout);
                }
            });
            Waiting.pause(behind.isEmpty() ? 0 : Waiting.PAUSE_MS);
        }
        return result;
    }

    private void beginFault(String line) {
        synchronized (lock) {
            recovery.noteFault();
            tellAll(line);
        }
    }

    private Json tellOne(String line) {
        synchronized (lock) {
            return running().get(0).runner.tell(line);
        }
    }

    /** Returns the nodes that run. If none does, it returns one whose answer says why, at best one that has died. */
    final List<Nacre> running() {
        List<Nacre> running = new ArrayList<>(nodes());
        running.removeIf(node -> !node.isRunning());
        if (running.isEmpty()) {
            running.add(nodes().stream().filter(node -> !node.runner.isDown()).findFirst().orElse(nodes().get(0)));
        }
        return running;
    }

    /** Waits until all running nodes have the same at the address of an instance. One of them has made the change. */
    private void awaitAgreement(NacreName service, NacreInstance changed) {
        if (running().size() == 1) {
            return;
        }
        Waiting.until(() -> {
            Set<List<NacreInstance>> views = new HashSet<>();
            synchronized (lock) {
                for (Nacre node : running()) {
                    List<NacreInstance> view = node.instances(service);
                    view.removeIf(one -> !one.ip().equals(changed.ip()) || one.port() != changed.port());
                    views.add(view);
                }
            }
            if (views.size() > 1) {
                throw new Waiting.NotYet("the members differ: " + views);
            }
        });
    }

    private static List<NacreInstance> instancesIn(Json answer) {
        List<NacreInstance> instances = new ArrayList<>();
        for (Json fields : answer.list("instances", Json.class)) {
            instances.add(new NacreInstance(fields));
        }
        return instances;
    }
}
