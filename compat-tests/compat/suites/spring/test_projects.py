"""Runs the tests of each project with Maven."""

import re
import shutil
import statistics
import time
from xml.etree import ElementTree

from compat import packages

from .stage import PROJECTS, TESTS, Stage, replace

# Using only the C1 compiler halves the CPU time of a short-lived JVM. Measured runs use the JVM's defaults.
QUICK = "-DargLine=-XX:TieredStopAtLevel=1"
SECONDS_MAX = 3600
TESTS_OF_BOTH = 10
TESTS_OF_OTTLA = 16


def test_boot(stage: Stage) -> None:
    project = stage.boot("Spring Boot 4")
    with project.case("its tests pass, with 50 resets under running listeners"):
        passes(project, f"mvn -B test {QUICK}", TESTS_OF_BOTH + TESTS_OF_OTTLA)
        print("", *re.findall(r"figure:( .*)", result(project, "own.ResetsTest").findtext(".//system-out") or ""))
    with project.case("a failed test shows its failed request and the UI, although it resets the broker"):
        shown = r"(?s)ottla: Failing.sends failed\n.*failed requests:\n.*INVALID_RECORD.*UI is at http://\S+ for 1 s"
        project.shell(f"OTTLA_UI_ON_FAILURE=1s mvn -B test {QUICK} -Dtest=Failing", code=1, says=shown)
    with project.case("the annotation's broker and registry replace those of inherited variables"):
        producer = "SPRING_KAFKA_PRODUCER"
        shared = f"{producer}_BOOTSTRAP_SERVERS=localhost:1 {producer}_PROPERTIES_SCHEMA_REGISTRY_URL=x"
        passes(project, f"{shared} mvn -B test {QUICK} -Dtest=OrdersTest,OwnAttributesTest#clientsGetTheRegistry", 3)
    with project.case("a test without the annotation uses the broker of ottla run"):
        passes(project, f"{stage.page['run'].strip()} {QUICK} -Dtest=UnderRun", 1)


def test_boot_3(stage: Stage) -> None:
    project = stage.boot("Spring Boot 3")
    pom = project.directory / "pom.xml"
    replace(pom, "4.2.1", "3.5.16")
    replace(pom, "boot</groupId><artifactId>spring-boot-starter-kafka", "kafka</groupId><artifactId>spring-kafka")
    for file in (project.directory / TESTS).glob("*.java"):
        file.write_text(re.sub(r"Props\(broker, (\S+), false\)", r'Props(\1, "false", broker)', file.read_text()))
    with project.case("its tests pass"):
        # The consumer protocol of ResetsTest is only a preview in this release's Kafka client.
        (project.directory / TESTS / "own" / "ResetsTest.java").unlink()
        passes(project, f"mvn -B test {QUICK}", TESTS_OF_BOTH + TESTS_OF_OTTLA - 1)


def test_oldest(stage: Stage) -> None:
    project = stage.boot("Spring Boot 3.2 and 3.0")
    pom = project.directory / "pom.xml"
    replace(pom, "4.2.1", "3.2.12")
    replace(pom, "boot</groupId><artifactId>spring-boot-starter-kafka", "kafka</groupId><artifactId>spring-kafka")
    shutil.rmtree(project.directory / TESTS)
    (project.directory / TESTS).mkdir()
    test = stage.page[str(TESTS / "OrdersTest.java")].replace('broker, "test", false', '"test", "false", broker')
    (project.directory / TESTS / "OrdersTest.java").write_text(test)
    with project.case("the page's class passes with the oldest supported release"):
        passes(project, f"mvn -B test {QUICK}", 2)
    replace(pom, "3.2.12", "3.0.5")
    shutil.rmtree(project.directory / "target")
    with project.case("an older release is rejected with the least version and the alternative"):
        rejection = r"needs spring-kafka-test 3\.1 .* 3\.0\.\d+\..*ottla run"
        project.shell(f"mvn -B test {QUICK}", code=1, says=rejection, seconds=SECONDS_MAX)


def test_embedded_kafka(stage: Stage) -> None:
    project = stage.boot_with_embedded_kafka()
    with project.case("the same tests pass"):
        passes(project, f"mvn -B test {QUICK}", TESTS_OF_BOTH)


def test_times(stage: Stage) -> None:
    projects = [stage.boot_with_embedded_kafka(), stage.boot("@EmbeddedOttla")]
    seconds: dict[str, list[tuple[float, float]]] = {project.name: [] for project in projects}
    with projects[1].case("the page's class is timed with both annotations"):
        for project in projects:
            project.shell("mvn -B test-compile", tries=3, seconds=SECONDS_MAX)
        for project in projects * stage.case.options.rounds:
            begin = time.monotonic()
            passes(project, "mvn -B test -Dtest=OrdersTest", 2)
            whole = time.monotonic() - begin
            seconds[project.name].append((float(result(project, "OrdersTest").attrib["time"]), whole))
        for name, pairs in seconds.items():
            of_class, whole = map(statistics.median, zip(*pairs, strict=True))
            print(f"  {name}: the class takes {of_class:.1f} s, and all of mvn test {whole:.1f} s", flush=True)


def test_quarkus(stage: Stage) -> None:
    project = stage.project("Quarkus")
    shutil.copytree(PROJECTS / "quarkus", project.directory, dirs_exist_ok=True)
    with project.case("its test uses the broker of ottla run"):
        passes(project, f"{stage.page['run'].strip()} {QUICK}", 1)


def test_other_embedded(stage: Stage) -> None:
    project = stage.project("docs/test/embedded.md")
    shutil.copytree(PROJECTS / "embedded", project.directory, dirs_exist_ok=True)
    replace(project.directory / "pom.xml", "</dependencies>", stage.dependency + "</dependencies>")
    for name, code in packages.blocks_of((packages.DOCS / "test" / "embedded.md").read_text()).items():
        (project.directory / name).parent.mkdir(parents=True, exist_ok=True)
        (project.directory / name).write_text(code)
    with project.case("its Java and Scala tests pass"):
        both = r"(?s)Tests run: 1, Failures: 0, Errors: 0, Skipped: 0.*Tests: succeeded 1, failed 0"
        project.shell(f"mvn -B test {QUICK}", says=both, seconds=SECONDS_MAX)


def passes(project: packages.Project, command: str, tests: int) -> None:
    project.shell(command, says=rf"(?m)Tests run: {tests}, Failures: 0, Errors: 0, Skipped: 0\S*$", seconds=SECONDS_MAX)


def result(project: packages.Project, test: str) -> ElementTree.Element:
    return ElementTree.parse(project.directory / f"target/surefire-reports/TEST-example.{test}.xml").getroot()
