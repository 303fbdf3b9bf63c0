package nacre.interop;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.cloud.context.scope.refresh.RefreshScopeRefreshedEvent;
import org.yaml.snakeyaml.Yaml;

/**
 * A Spring Cloud application with one password from YAML, and one from properties. It follows the commands of
 * witness/program.py: `read` returns both passwords, and `parse` what SnakeYAML or Java's properties make of a text.
 */
@EnableAutoConfiguration
@EnableConfigurationProperties(Shop.Passwords.class)
public final class Shop {
    private static final ObjectMapper JSON = new ObjectMapper();
    private static final PrintStream OUT = new PrintStream(System.out, true, StandardCharsets.UTF_8);

    /** The bean that Spring binds again at each refresh. */
    @ConfigurationProperties("shop")
    public static final class Passwords {
        private volatile String yaml;
        private volatile String properties;

        public void setYaml(String yaml) {
            this.yaml = yaml;
        }

        public void setProperties(String properties) {
            this.properties = properties;
        }

        List<String> both() {
            return List.of(yaml, properties);
        }
    }

    static void main(String[] arguments) throws IOException {
        System.setOut(System.err);
        String config = "--spring.cloud.nacos.config.";
        var context = SpringApplication.run(Shop.class, "--spring.main.web-application-type=none",
                "--spring.cloud.nacos.discovery.enabled=false", config + "server-addr=127.0.0.1:" + arguments[0],
                config + "group=" + arguments[1], "--spring.config.import=nacos:spring.yaml,nacos:spring.properties");
        Passwords passwords = context.getBean(Passwords.class);
        context.addApplicationListener(event -> {
            if (event instanceof RefreshScopeRefreshedEvent) {
                say("notified", passwords.both());
            }
        });
        for (String line = IO.readln(); line != null; line = IO.readln()) {
            String[] words = line.split(" ", 3);
            say("result", words[1].equals("read") ? passwords.both() : parse(JSON.readTree(words[2])));
        }
        System.exit(0);
    }

    /** Returns the value of the key `a`, which must be the only one. */
    private static Object parse(JsonNode sample) throws IOException {
        String text = sample.path("text").asText();
        Map<?, ?> all;
        if (sample.path("dataId").asText().endsWith(".yaml")) {
            all = new Yaml().load(text);
        } else {
            Properties properties = new Properties();
            properties.load(new ByteArrayInputStream(text.getBytes(StandardCharsets.UTF_8)));
            all = properties;
        }
        return all.size() == 1 ? String.valueOf(all.get("a")) : all;
    }

    private static void say(String name, Object value) {
        OUT.println(JSON.valueToTree(Map.of(name, value)));
    }
}
