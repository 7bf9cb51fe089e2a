package uses;

import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.util.Comparator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.stream.Stream;

/**
 * {@code Uses BOOTSTRAP CLASS,... [NAME ...]} runs these cases of these classes, or all. It prints a line for each: {@code NAME ok}, or {@code NAME fail} and
 * the case's sentence and differences, with tabs between them. {@link Broker} has the other lines.
 */
final class Uses {
    public static void main(String[] args) throws ReflectiveOperationException {
        var cases = cases(args[1].split(","));
        for (String name : args.length > 2 ? List.of(args).subList(2, args.length) : cases.keySet()) {
            String outcome = cases.containsKey(name) ? run(name, cases.get(name), args[0]) : "fail is none of " + cases.keySet();
            System.out.println(name + " " + outcome.replace('\n', ' '));
        }
    }

    private static Map<String, Method> cases(String[] subjects) throws ClassNotFoundException {
        var cases = new LinkedHashMap<String, Method>();
        for (String subject : subjects) {
            Stream.of(Class.forName("uses." + subject).getDeclaredMethods())
                    .filter(method -> method.isAnnotationPresent(Use.class))
                    .sorted(Comparator.comparing(Method::getName))
                    .forEach(method -> cases.put(method.getName().replaceAll("[A-Z]", "-$0").toLowerCase(Locale.ROOT), method));
        }
        return cases;
    }

    private static String run(String name, Method method, String bootstrap) throws IllegalAccessException {
        try (var trial = new Trial(name, bootstrap)) {
            method.invoke(null, trial);
        } catch (InvocationTargetException e) {
            var frames = Stream.of(e.getCause().getStackTrace());
            Expect.note(e.getCause() + " at " + frames.filter(frame -> frame.getMethodName().equals(method.getName())).toList());
        }
        var differences = Expect.takeDifferences();
        return differences.isEmpty() ? "ok" : "fail " + method.getAnnotation(Use.class).value() + "\t" + String.join("\t", differences);
    }
}
