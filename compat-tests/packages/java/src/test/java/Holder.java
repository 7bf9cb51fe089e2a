import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.lang.reflect.InvocationTargetException;
import java.util.HashMap;
import java.util.concurrent.FutureTask;
import ottla.junit.Broker;
import ottla.junit.Cluster;
import ottla.junit.Options;

/** Holds a broker: see compat/holders.py. */
public final class Holder {
    public static void main(String[] args) throws Exception {
        var settings = new HashMap<String, String>();
        for (int at = 0; at < args.length; at += 2) {
            settings.put(args[at], args[at + 1]);
        }
        String nodes = System.getenv("NODES");
        String asVersion = System.getenv("AS_VERSION");
        var start = new FutureTask<Object>(() -> {
            if (System.getenv("SCHEMA_REGISTRY") != null) {
                Options options = new Options().withSchemaRegistry().asVersion(asVersion);
                return nodes == null ? options.start(settings) : options.startCluster(Integer.parseInt(nodes), settings);
            }
            if (System.getenv("STRICT") != null) {
                Options options = System.getenv("STRICT").equals("true") ? new Options().withStrict() : new Options().withoutStrict();
                return nodes == null ? options.start(settings) : options.startCluster(Integer.parseInt(nodes), settings);
            }
            return nodes == null
                    ? Broker.start(settings, asVersion)
                    : Cluster.start(Integer.parseInt(nodes), settings, asVersion);
        });
        new Thread(start).start();
        Object broker = start.get();
        System.out.println(call(broker, "bootstrapServers"));
        var in = new BufferedReader(new InputStreamReader(System.in));
        for (String line; !(line = in.readLine()).equals("end"); ) {
            line = line.replace("stop", "close").replace("clear", "clearFaults").replace("registry", "schemaRegistryUrl");
            Object said = call(broker, line.split(" "));
            System.out.println((said == null ? "" : said) + "\nidle");
        }
    }

    private static Object call(Object broker, String... words) throws Exception {
        try {
            return words.length == 1
                    ? broker.getClass().getMethod(words[0]).invoke(broker)
                    : broker.getClass().getMethod(words[0], int.class).invoke(broker, Integer.parseInt(words[1]));
        } catch (InvocationTargetException error) {
            return "error: " + error.getCause();
        }
    }
}
