package nacre.junit;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;

/**
 * An object of JSON, as the program reads and writes them. A library could clash with that of the application.
 * A value is a string, a number, a boolean, a list, or another such object. A null counts as absent.
 */
final class Json {
    private final Map<String, Object> fields = new LinkedHashMap<>();

    static Json parse(String line) {
        try {
            return (Json) new Parser(line).value();
        } catch (IndexOutOfBoundsException | IllegalArgumentException | ClassCastException error) {
            throw new NacreException("the node has printed no JSON: " + line);
        }
    }

    Json with(String name, Object value) {
        if (value != null) {
            fields.put(name, value);
        }
        return this;
    }

    boolean has(String name) {
        return fields.containsKey(name);
    }

    String text(String name) {
        return get(name, String.class);
    }

    Number number(String name) {
        return get(name, Number.class);
    }

    boolean is(String name) {
        return get(name, Boolean.class);
    }

    <T> List<T> list(String name, Class<T> type) {
        List<T> items = new ArrayList<>();
        for (Object item : get(name, List.class)) {
            items.add(type.cast(item));
        }
        return items;
    }

    Map<String, String> texts(String name) {
        Map<String, String> texts = new LinkedHashMap<>();
        get(name, Json.class).fields.forEach((key, value) -> texts.put(key, value.toString()));
        return texts;
    }

    /** Returns one line of ASCII. The kit only writes lists of objects. */
    @Override
    public String toString() {
        StringJoiner line = new StringJoiner(",", "{", "}");
        fields.forEach((name, value) ->
            line.add(quoted(name) + ":" + (value instanceof String ? quoted((String) value) : value)));
        return line.toString();
    }

    private <T> T get(String name, Class<T> type) {
        if (!type.isInstance(fields.get(name))) {
            throw new NacreException("the node has reported no " + name + ": " + this);
        }
        return type.cast(fields.get(name));
    }

    private static String quoted(String text) {
        StringBuilder quoted = new StringBuilder("\"");
        for (char letter : text.toCharArray()) {
            if (letter < ' ' || letter > '~' || letter == '"' || letter == '\\') {
                // The leading 1 keeps the zeros.
                quoted.append("\\u").append(Integer.toHexString(0x10000 | letter).substring(1));
            } else {
                quoted.append(letter);
            }
        }
        return quoted.append('"').toString();
    }

    /** A position in a line of the program. It trusts the program to write well-formed JSON. */
    private static final class Parser {
        private static final String ESCAPES = "\"\\/bfnrt";
        private static final String ESCAPED = "\"\\/\b\f\n\r\t";

        private final String line;
        private int next;

        Parser(String line) {
            this.line = line;
        }

        Object value() {
            if (skip('{')) {
                Json object = new Json();
                while (!skip('}')) {
                    String name = (String) value();
                    skip(':');
                    object.with(name, value());
                    skip(',');
                }
                return object;
            }
            if (skip('[')) {
                List<Object> items = new ArrayList<>();
                while (!skip(']')) {
                    items.add(value());
                    skip(',');
                }
                return items;
            }
            return skip('"') ? text() : word();
        }

        private String text() {
            StringBuilder text = new StringBuilder();
            for (char letter = line.charAt(next++); letter != '"'; letter = line.charAt(next++)) {
                text.append(letter == '\\' ? escaped() : letter);
            }
            return text.toString();
        }

        private char escaped() {
            char kind = line.charAt(next++);
            if (kind != 'u') {
                return ESCAPED.charAt(ESCAPES.indexOf(kind));
            }
            next += 4;
            return (char) Integer.parseInt(line.substring(next - 4, next), 16);
        }

        private Object word() {
            int start = next;
            while (",]} ".indexOf(line.charAt(next)) < 0) {
                next++;
            }
            String word = line.substring(start, next);
            if (word.equals("true") || word.equals("false")) {
                return Boolean.valueOf(word);
            }
            return word.equals("null") ? null : Double.valueOf(word);
        }

        /** Moves past the next sign if it is this one. */
        private boolean skip(char sign) {
            while (line.charAt(next) == ' ') {
                next++;
            }
            boolean isThere = line.charAt(next) == sign;
            if (isThere) {
                next++;
            }
            return isThere;
        }
    }
}
