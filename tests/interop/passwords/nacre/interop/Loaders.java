package nacre.interop;

import com.alibaba.cloud.nacos.parser.NacosDataParserHandler;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.mysql.cj.conf.ConnectionUrl;
import java.io.IOException;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.LinkedHashMap;
import java.util.Map;
import org.postgresql.Driver;
import org.springframework.core.env.EnumerablePropertySource;

/**
 * Reads configurations as a Spring Cloud Alibaba application does. It follows the commands of witness/program.py:
 * `load` returns all properties of a text, or the exception as a string. It opens no connection.
 */
public final class Loaders {
    private static final ObjectMapper JSON = new ObjectMapper();
    private static final PrintStream OUT = new PrintStream(System.out, true, StandardCharsets.UTF_8);

    /** A filled text. If `fileExtension` is null, Spring chooses the loader by the data ID. */
    record Sample(String dataId, String fileExtension, String text) {}

    static void main() throws IOException {
        System.setOut(System.err);
        for (String line = IO.readln(); line != null; line = IO.readln()) {
            Sample sample = JSON.readValue(line.split(" ", 3)[2], Sample.class);
            Object result;
            try {
                result = load(sample);
            } catch (IOException | RuntimeException error) {
                result = error.toString();
            }
            OUT.println(JSON.writeValueAsString(Map.of("result", result)));
        }
    }

    private static Map<String, Object> load(Sample sample) throws IOException {
        var properties = new LinkedHashMap<String, Object>();
        var handler = NacosDataParserHandler.getInstance();
        for (var source : handler.parseNacosData(sample.dataId(), sample.text(), sample.fileExtension())) {
            for (String name : ((EnumerablePropertySource<?>) source).getPropertyNames()) {
                properties.put(name, use(name, source.getProperty(name)));
            }
        }
        return properties;
    }

    /** A property with the name of a driver is a JDBC URL, and stands for the password that this driver finds in it. */
    private static Object use(String name, Object value) {
        return switch (name) {
            case "db.mysql" -> ConnectionUrl.getConnectionUrlInstance((String) value, null).getMainHost().getPassword();
            case "db.postgresql" -> Driver.parseURL((String) value, null).getProperty("password");
            default -> value;
        };
    }
}
