package ottla.junit;

import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.regex.Pattern;
import org.springframework.core.env.MapPropertySource;
import org.springframework.core.env.MutablePropertySources;
import org.springframework.core.env.StandardEnvironment;
import org.springframework.core.env.SystemEnvironmentPropertySource;

/**
 * Keeps a context from reaching a shared broker or registry through a variable, such as that of one kind of client.
 * Names are recognized by the rule of {@code ottla run}.
 */
final class InheritedAddresses {
    private static final List<String> SOURCES =
            List.of(StandardEnvironment.SYSTEM_ENVIRONMENT_PROPERTY_SOURCE_NAME, "spring.application.json");
    private static final String OF_KAFKA = "(?!.*CONTROLLERQUORUM)(?=.*(KAFKA|REDPANDA)).*";
    private static final String OF_BROKER =
            OF_KAFKA + "(KAFKA(SERVER|SERVICE|CLUSTER)?|REDPANDA|BROKER|BOOTSTRAP(SERVER)?)S?";
    private static final Pattern BROKER = Pattern.compile("("
            + "(?!.*CONTROLLERQUORUM).*(BOOTSTRAPSERVER|METADATABROKERLIST)"
            + "|" + OF_KAFKA + "(BROKER|BOOTSTRAP)"
            + "|" + OF_BROKER + "(LIST|URL|URI|ADDR|ADDRESS|ADDRESSES|ENDPOINT|SERVER|SEEDS))S?");
    private static final Pattern HOST = Pattern.compile(OF_BROKER + "HOST(NAME)?S?");
    private static final Pattern PORT = Pattern.compile(OF_BROKER + "PORTS?");
    private static final String OF_REGISTRY = ".*(SCHEMAREGISTRY(CLIENT)?|APICURIOREGISTRY)S?";
    private static final Pattern REGISTRY = Pattern.compile(OF_REGISTRY + "(URL|URI|ADDR|ADDRESS|ENDPOINT|HOST)S?");
    private static final Pattern NO_ADDRESS = Pattern.compile("\\d*|true|false");

    private InheritedAddresses() {
    }

    /** If {@code registryUrl} is null, the addresses of registries are removed. */
    static void replace(MutablePropertySources sources, String bootstrapServers, String registryUrl) {
        for (String name : SOURCES) {
            if (!(sources.get(name) instanceof MapPropertySource source)) {
                continue;
            }
            Map<String, Object> inherited = new LinkedHashMap<>(source.getSource());
            Map<String, Object> own = replaced(inherited, bootstrapServers, registryUrl);
            if (!own.equals(inherited)) {
                sources.replace(name, source instanceof SystemEnvironmentPropertySource
                        ? new SystemEnvironmentPropertySource(name, own)
                        : new MapPropertySource(name, own));
            }
        }
    }

    private static Map<String, Object> replaced(Map<String, Object> inherited, String broker, String registry) {
        Map<String, Object> own = new LinkedHashMap<>();
        String first = broker.split(",")[0];
        int colon = first.lastIndexOf(':');
        // A host alone leads to the default port, which may be another broker's.
        boolean isHostEnough = first.endsWith(":9092")
                || inherited.entrySet().stream().anyMatch(it -> isPort(it.getKey(), it.getValue()));
        inherited.forEach((name, value) -> {
            String letters = letters(name);
            String text = String.valueOf(value);
            boolean isAddress = !NO_ADDRESS.matcher(text).matches();
            boolean isRegistry =
                    REGISTRY.matcher(letters).matches() || text.contains("://") && letters.matches(OF_REGISTRY);
            if (isAddress && BROKER.matcher(letters).matches()) {
                own.put(name, broker);
            } else if (isAddress && HOST.matcher(letters).matches()) {
                own.put(name, isHostEnough && !text.contains(":") ? first.substring(0, colon) : broker);
            } else if (isPort(name, value)) {
                own.put(name, first.substring(colon + 1));
            } else if (!isAddress || !isRegistry) {
                own.put(name, value);
            } else if (registry != null) {
                own.put(name, registry);
            }
        });
        return own;
    }

    private static boolean isPort(String name, Object value) {
        return String.valueOf(value).matches("\\d+") && PORT.matcher(letters(name)).matches();
    }

    private static String letters(String name) {
        return name.toUpperCase(Locale.ROOT).replaceAll("[^A-Z]", "");
    }
}
