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
    private static final Pattern BROKER = Pattern.compile("(?!.*CONTROLLERQUORUM)"
            + "(.*(BOOTSTRAPSERVER|METADATABROKERLIST)"
            + "|(?=.*(KAFKA|REDPANDA)).*(BROKERLIST|(BROKER|BOOTSTRAP)(URL|ADDRESS)?|KAFKA(SERVER|URL)))S?");
    private static final Pattern REGISTRY =
            Pattern.compile(".*(SCHEMAREGISTRY(URL|(CLIENT)?ENDPOINT)|APICURIOREGISTRYURL)S?");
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
        inherited.forEach((name, value) -> {
            String letters = name.toUpperCase(Locale.ROOT).replaceAll("[^A-Z]", "");
            boolean isAddress = !NO_ADDRESS.matcher(String.valueOf(value)).matches();
            if (isAddress && BROKER.matcher(letters).matches()) {
                own.put(name, broker);
            } else if (!isAddress || !REGISTRY.matcher(letters).matches()) {
                own.put(name, value);
            } else if (registry != null) {
                own.put(name, registry);
            }
        });
        return own;
    }
}
