/**
 * ExactlyOnce FRAMEWORK WORKER_CLASSPATH SOURCE_BOOTSTRAP SINK_BOOTSTRAP FREE_PORT: runs the trial of a framework, with its files in
 * java.io.tmpdir. Prints `NAME ok` for each case, and ends at the first that fails.
 */
public final class ExactlyOnce {
    public static void main(String[] args) throws Exception {
        String classpath = args[1], listener = "http://127.0.0.1:" + args[4];
        Broker source = new Broker(args[2]), sink = new Broker(args[3]);
        Trial trial = switch (args[0]) {
            case "streams" -> new StreamsTrial(classpath, sink, "classic");
            case "streams-group" -> new StreamsTrial(classpath, sink, "streams");
            case "connect" -> new ConnectTrial(classpath, sink, listener);
            case "mirror" -> new MirrorTrial(classpath, source, sink, listener);
            case "spring", "flink" -> new CopyTrial(classpath, source, args[0] + "-in", sink, args[0] + "-out") {
                @Override
                void launch() throws Exception {
                    start("example.Copier", sink.bootstrap(), input, output);
                }
            };
            default -> throw new IllegalArgumentException(args[0]);
        };
        try {
            trial.run();
        } finally {
            for (Worker worker : trial.workers) {
                worker.kill();
                var log = worker.log();
                log.stream().skip(Math.max(0, log.size() - 15)).forEach(System.err::println);
            }
        }
    }
}
