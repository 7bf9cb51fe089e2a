import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;

import org.apache.kafka.common.utils.internals.Exit;

import java.io.BufferedReader;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.io.PrintStream;
import java.lang.classfile.ClassFile;
import java.lang.classfile.ClassHierarchyResolver;
import java.lang.classfile.ClassTransform;
import java.lang.classfile.instruction.InvokeInstruction;
import java.lang.constant.ClassDesc;
import java.lang.reflect.Field;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Pattern;

/**
 * Runs the main classes of Kafka's console tools in one warm JVM, each as if it had a process of its own.
 *
 * <p>Requests come as one line of JSON each on standard input:
 * {@code {"op":"start","id":1,"class":"…","args":["…"],"stdin":"…"}} and {@code {"op":"stop","id":1,"until":"regex"}} (what SIGTERM
 * does: run the shutdown hooks). Each start is answered once, when the run has ended:
 * {@code {"id":1,"exit":0,"out":"…","err":"…"}}.
 *
 * <p>A run is a thread group: whatever one of its threads reads, prints, logs or exits belongs to that run. The first
 * exit decides the code, and what a run prints after it is dropped, as it would be in a process.
 */
public final class ToolRunner {
    private static final ObjectMapper JSON = new ObjectMapper();
    private static final Map<ThreadGroup, Run> RUNS = new ConcurrentHashMap<>();
    private static final Map<Long, Run> BY_ID = new ConcurrentHashMap<>();
    private static final PrintStream REPLIES =
        new PrintStream(new FileOutputStream(FileDescriptor.out), false, StandardCharsets.UTF_8);
    private static final PrintStream REAL_ERR = System.err;

    /** Unwinds the thread that called exit; not an Exception, so that tools do not take it for a failure of theirs. */
    private static final class ToolExit extends Error {
        ToolExit() {
            super("exit", null, false, false);
        }
    }

    private static final class Run {
        final long id;
        final ByteArrayOutputStream out = new ByteArrayOutputStream();
        final ByteArrayOutputStream err = new ByteArrayOutputStream();
        final InputStream in;
        final List<Runnable> hooks = new ArrayList<>();
        Integer exit;
        boolean hooksStarted;

        Run(long id, String stdin) {
            this.id = id;
            this.in = new ByteArrayInputStream(stdin.getBytes(StandardCharsets.UTF_8));
        }

        synchronized void exit(int code) {
            if (exit == null) exit = code;
        }

        synchronized void write(ByteArrayOutputStream sink, byte[] bytes, int offset, int length) {
            // Shutdown hooks may still print: they run after exit() in a process too.
            if (exit == null || hooksStarted) sink.write(bytes, offset, length);
        }

        /** Ends it once it has printed what matches, or has not in 20 s. */
        void stopOnce(Pattern printed) {
            try {
                for (int i = 0; i < 2000 && !printed.matcher(printed()).find(); i++) Thread.sleep(10);
            } catch (InterruptedException e) {
                return;
            }
            runHooks();
        }

        private synchronized String printed() {
            return out.toString(StandardCharsets.UTF_8);
        }

        void runHooks() {
            List<Runnable> todo;
            synchronized (this) {
                if (hooksStarted) return;
                hooksStarted = true;
                todo = new ArrayList<>(hooks);
            }
            for (Runnable hook : todo) {
                try {
                    hook.run();
                } catch (Throwable t) {
                    t.printStackTrace();
                }
            }
            for (Thread hook : runtimeHooks(this)) {
                hook.start();
                try {
                    hook.join();
                } catch (InterruptedException e) {
                    return;
                }
            }
        }
    }

    /** Takes away the hooks that a run added with Runtime.addShutdownHook: a hook's thread is of its run's group. */
    private static List<Thread> runtimeHooks(Run run) {
        List<Thread> taken = new ArrayList<>();
        try {
            Field field = Class.forName("java.lang.ApplicationShutdownHooks").getDeclaredField("hooks");
            field.setAccessible(true);
            synchronized (field.getDeclaringClass()) {
                ((Map<?, ?>) field.get(null)).keySet().removeIf(hook -> {
                    boolean ours = runOf(((Thread) hook).getThreadGroup()) == run;
                    if (ours) taken.add((Thread) hook);
                    return ours;
                });
            }
        } catch (ReflectiveOperationException e) {
            REAL_ERR.println("shutdown hooks cannot be reached in this Java: " + e);
        }
        return taken;
    }

    private static Run current() {
        return runOf(Thread.currentThread().getThreadGroup());
    }

    private static Run runOf(ThreadGroup innermost) {
        for (ThreadGroup group = innermost; group != null; group = group.getParent()) {
            Run run = RUNS.get(group);
            if (run != null) return run;
        }
        return null;
    }

    private static PrintStream dispatching(boolean err) {
        return new PrintStream(new OutputStream() {
            @Override
            public void write(int b) {
                write(new byte[] {(byte) b}, 0, 1);
            }

            @Override
            public void write(byte[] bytes, int offset, int length) {
                Run run = current();
                if (run != null) run.write(err ? run.err : run.out, bytes, offset, length);
                else REAL_ERR.write(bytes, offset, length);
            }
        }, true, StandardCharsets.UTF_8) {
            @Override
            public void close() {
                // A run may close its output; the other runs go on with theirs.
                flush();
            }
        };
    }

    private static final InputStream DISPATCHING_IN = new InputStream() {
        @Override
        public int read() throws IOException {
            Run run = current();
            return run == null ? -1 : run.in.read();
        }

        @Override
        public int read(byte[] bytes, int offset, int length) throws IOException {
            Run run = current();
            return run == null ? -1 : run.in.read(bytes, offset, length);
        }

        @Override
        public int available() throws IOException {
            Run run = current();
            return run == null ? 0 : run.in.available();
        }
    };

    private static void exit(int code) {
        Run run = current();
        if (run == null) Runtime.getRuntime().halt(code);
        run.exit(code);
        throw new ToolExit();
    }

    /** Loads these classes with their calls of System.exit replaced by Kafka's Exit.exit, which ends only one run. */
    private static void interceptSystemExit(String... names) throws IOException, ReflectiveOperationException {
        ClassLoader loader = ToolRunner.class.getClassLoader();
        ClassFile files = ClassFile.of(ClassFile.ClassHierarchyResolverOption.of(ClassHierarchyResolver.ofResourceParsing(loader)));
        ClassTransform redirect = ClassTransform.transformingMethodBodies((code, element) -> {
            if (element instanceof InvokeInstruction call && call.owner().asInternalName().equals("java/lang/System")
                && call.name().equalsString("exit")) {
                code.invokestatic(ClassDesc.of(Exit.class.getName()), "exit", call.typeSymbol());
            } else {
                code.with(element);
            }
        });
        Method define = ClassLoader.class.getDeclaredMethod("defineClass", String.class, byte[].class, int.class, int.class);
        define.setAccessible(true);
        for (String name : names) {
            try (InputStream original = loader.getResourceAsStream(name.replace('.', '/') + ".class")) {
                byte[] bytes = files.transformClass(files.parse(original.readAllBytes()), redirect);
                define.invoke(loader, name, bytes, 0, bytes.length);
            }
        }
    }

    private static void reply(Run run) {
        ObjectNode answer = JSON.createObjectNode();
        synchronized (run) {
            answer.put("id", run.id);
            answer.put("exit", run.exit);
            answer.put("out", run.out.toString(StandardCharsets.UTF_8));
            answer.put("err", run.err.toString(StandardCharsets.UTF_8));
        }
        synchronized (REPLIES) {
            REPLIES.println(answer);
            REPLIES.flush();
        }
    }

    /** A process outlives its `main` until the last thread ends that is no daemon. */
    private static void joinThreads(ThreadGroup group) throws InterruptedException {
        boolean joined;
        do {
            joined = false;
            Thread[] threads = new Thread[group.activeCount() + 16];
            int count = group.enumerate(threads);
            for (int i = 0; i < count; i++) {
                if (threads[i] == Thread.currentThread() || threads[i].isDaemon()) continue;
                threads[i].join();
                joined = true;
            }
        } while (joined);
    }

    private static void start(JsonNode request) {
        Run run = new Run(request.get("id").asLong(), request.path("stdin").asText(""));
        List<String> args = new ArrayList<>();
        request.get("args").forEach(arg -> args.add(arg.asText()));
        String name = request.get("class").asText();
        ThreadGroup group = new ThreadGroup("run-" + run.id);
        RUNS.put(group, run);
        BY_ID.put(run.id, run);
        new Thread(group, () -> {
            try {
                Method main = Class.forName(name).getMethod("main", String[].class);
                main.invoke(null, (Object) args.toArray(new String[0]));
                joinThreads(group);
                run.exit(0);
            } catch (InvocationTargetException e) {
                if (!(e.getCause() instanceof ToolExit)) {
                    System.err.print("Exception in thread \"main\" ");
                    e.getCause().printStackTrace();
                    run.exit(1);
                }
            } catch (Throwable t) {
                t.printStackTrace();
                run.exit(1);
            }
            run.runHooks();
            reply(run);
            BY_ID.remove(run.id);
            RUNS.remove(group, run);
            interruptLeftovers(group);
        }, "main").start();
    }

    /** Spares the network thread of a client that the tool did not close: once interrupted, it would spin forever. */
    private static void interruptLeftovers(ThreadGroup group) {
        Thread[] threads = new Thread[group.activeCount() + 16];
        int count = group.enumerate(threads);
        for (int i = 0; i < count; i++) {
            if (!threads[i].getName().startsWith("kafka-")) threads[i].interrupt();
        }
    }

    public static void main(String[] argv) throws IOException, ReflectiveOperationException {
        BufferedReader requests = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        System.setIn(DISPATCHING_IN);
        System.setOut(dispatching(false));
        System.setErr(dispatching(true));
        Exit.setExitProcedure((code, message) -> exit(code));
        Exit.setHaltProcedure((code, message) -> exit(code));
        Exit.setShutdownHookAdder((name, hook) -> {
            Run run = current();
            if (run == null) return;
            synchronized (run) {
                run.hooks.add(hook);
            }
        });
        interceptSystemExit("net.sourceforge.argparse4j.internal.ArgumentParserImpl",
            "net.sourceforge.argparse4j.impl.action.VersionArgumentAction", "org.apache.kafka.tools.VerifiableProducer",
            "org.apache.kafka.tools.VerifiableConsumer", "org.apache.kafka.tools.VerifiableShareConsumer");
        String line;
        while ((line = requests.readLine()) != null) {
            JsonNode request = JSON.readTree(line);
            if (request.get("op").asText().equals("start")) {
                start(request);
            } else {
                Run run = BY_ID.get(request.get("id").asLong());
                if (run != null) new Thread(() -> run.stopOnce(Pattern.compile(request.path("until").asText())), "stop").start();
            }
        }
        Runtime.getRuntime().halt(0);
    }
}
