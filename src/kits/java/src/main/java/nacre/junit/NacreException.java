package nacre.junit;

/**
 * Says that a node can't be started, has died, has refused a call, or has not reached a state in time. After a failed
 * start, the first line is the node's own message.
 */
public final class NacreException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    NacreException(String message) {
        super(message);
    }

    NacreException(String message, Exception cause) {
        super(message + ": " + cause, cause);
    }
}
