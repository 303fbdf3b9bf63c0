package nacre.interop;

import org.springframework.boot.SpringApplication;
import org.springframework.core.env.Environment;

/** Starts an application and prints its port. */
final class SpringRun {
    private SpringRun() {
    }

    static void start(Class<?> application, String... arguments) {
        Environment environment = SpringApplication.run(application, arguments).getEnvironment();
        System.out.println("serving on " + environment.getRequiredProperty("local.server.port"));
        System.out.flush();
    }
}
