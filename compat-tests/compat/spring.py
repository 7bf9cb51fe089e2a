"""Spring Boot and Quarkus outside the checkout, as docs/spring.md says.

The projects are in compat-tests/spring, and the Java blocks of that page are added to them. The tests in the package
`example` also run with @EmbeddedKafka, which validates their expectations. Those in `example.own` need Ottla.

Both annotations run on Spring Boot 4, and @EmbeddedOttla on 3.2 and later. On 3.0 it must report the minimum version.
Listeners of both group protocols must get each record once across 50 resets and restores. `--only times --rounds 5`
times the page's test class five times with each annotation.

`--only other-embedded` runs the Java and Scala blocks of docs/embedded.md.
"""

import fcntl
import re
import shutil
import statistics
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from xml.etree import ElementTree

from . import cache, harness, holders, nodes, packages, shipped, summary

PROJECTS = cache.COMPAT / "spring"
TESTS = Path("src/test/java/example")
# Using only the C1 compiler halves the CPU time of a short-lived JVM. Measured runs use the JVM's defaults.
QUICK = "-DargLine=-XX:TieredStopAtLevel=1"
SECONDS_MAX = 3600
TESTS_OF_BOTH = 10
TESTS_OF_OTTLA = 16


def blocks_of(page: str) -> dict[str, str]:
    return dict(re.findall(r"(?ms)^```\w+ (\S+)\n(.*?)^```", page))


class Suite:
    """The projects share one jar and one local repository, which is not the developer's own."""

    def __init__(self, scratch: Path, report: summary.Report, rounds: int) -> None:
        self.scratch, self.report, self.rounds = scratch, report, rounds
        self.page = blocks_of((packages.DOCS / "spring.md").read_text())
        self.java = blocks_of((packages.DOCS / "tests.md").read_text().partition("\n## Java\n")[2].split("\n## ")[0])
        self.repository = cache.directory() / "maven-repository"
        self.repository.mkdir(exist_ok=True)
        (scratch / "repository").symlink_to(self.repository)

    def install_jar(self) -> None:
        project = self.project("jar")
        build = [cache.ROOT / "scripts" / "packages", "--binary", shipped.binary(), "--only", "java"]
        cache.command([*build, "--out", project.dist])
        shutil.rmtree(self.repository / "ottla", ignore_errors=True)
        project.shell(self.java["install"], tries=3)

    def project(self, name: str) -> packages.Project:
        project = packages.Project(name, Path(tempfile.mkdtemp(dir=self.scratch)), self.report, {})
        options = f"-XX:TieredStopAtLevel=1 -Dmaven.repo.local={self.scratch}/repository"
        project.env["MAVEN_OPTS"] = f"{project.env.get('MAVEN_OPTS', '')} {options}"
        project.put_on_path(nodes.ottla_binary())
        return project

    def boot(self, name: str) -> packages.Project:
        project = self.project(name)
        shutil.copytree(PROJECTS / "boot", project.directory, dirs_exist_ok=True)
        for file in filter(lambda block: block.endswith(".java"), self.page):
            (project.directory / file).write_text(self.page[file])
        replace(project.directory / "pom.xml", "</dependencies>", self.java["dependency"] + "</dependencies>")
        return project

    def boot_with_embedded_kafka(self) -> packages.Project:
        project = self.boot("@EmbeddedKafka")
        shutil.rmtree(project.directory / TESTS / "own")
        for file in (project.directory / TESTS).iterdir():
            replace(file, "ottla.junit.EmbeddedOttla", "org.springframework.kafka.test.context.EmbeddedKafka")
            replace(file, "@EmbeddedOttla", "@EmbeddedKafka")
        return project


def main(only: list[str], rounds: int) -> int:
    names = harness.chosen(only, CASES) or list(CASES)
    report = summary.Report("spring")
    with (
        tempfile.TemporaryDirectory(prefix="ottla-compat-spring-", ignore_cleanup_errors=True) as scratch,
        (cache.directory() / "maven-repository.lock").open("w") as lock,
    ):
        fcntl.flock(lock, fcntl.LOCK_EX)
        suite = Suite(Path(scratch), report, rounds)
        try:
            suite.install_jar()
            for name in names:
                begin = time.monotonic()
                CASES[name](suite)
                print(f"  {name}: {time.monotonic() - begin:.0f} s", flush=True)
        finally:
            holders.kill_brokers_in(Path(scratch))
    return report.close()


def boot(suite: Suite) -> None:
    project = suite.boot("Spring Boot 4")
    with project.case("its tests pass, with 50 resets under running listeners"):
        passes(project, f"mvn -B test {QUICK}", TESTS_OF_BOTH + TESTS_OF_OTTLA)
        print("", *re.findall(r"figure:( .*)", result(project, "own.ResetsTest").findtext(".//system-out") or ""))
    with project.case("a failed test shows its failed request and the UI, although it resets the broker"):
        shown = r"(?s)ottla: Failing.sends failed\n.*failed requests:\n.*INVALID_RECORD.*UI is at http://\S+ for 1 s"
        project.shell(f"OTTLA_UI_ON_FAILURE=1s mvn -B test {QUICK} -Dtest=Failing", code=1, says=shown)
    with project.case("a test without the annotation uses the broker of ottla run"):
        passes(project, f"{suite.page['run'].strip()} {QUICK} -Dtest=UnderRun", 1)


def boot_3(suite: Suite) -> None:
    project = suite.boot("Spring Boot 3")
    pom = project.directory / "pom.xml"
    replace(pom, "4.2.0", "3.5.16")
    replace(pom, "boot</groupId><artifactId>spring-boot-starter-kafka", "kafka</groupId><artifactId>spring-kafka")
    for file in (project.directory / TESTS).glob("*.java"):
        file.write_text(re.sub(r"Props\(broker, (\S+), false\)", r'Props(\1, "false", broker)', file.read_text()))
    with project.case("its tests pass"):
        # The consumer protocol of ResetsTest is only a preview in this release's Kafka client.
        (project.directory / TESTS / "own" / "ResetsTest.java").unlink()
        passes(project, f"mvn -B test {QUICK}", TESTS_OF_BOTH + TESTS_OF_OTTLA - 1)


def oldest(suite: Suite) -> None:
    project = suite.boot("Spring Boot 3.2 and 3.0")
    pom = project.directory / "pom.xml"
    replace(pom, "4.2.0", "3.2.12")
    replace(pom, "boot</groupId><artifactId>spring-boot-starter-kafka", "kafka</groupId><artifactId>spring-kafka")
    shutil.rmtree(project.directory / TESTS)
    (project.directory / TESTS).mkdir()
    test = suite.page[str(TESTS / "OrdersTest.java")].replace('broker, "test", false', '"test", "false", broker')
    (project.directory / TESTS / "OrdersTest.java").write_text(test)
    with project.case("the page's class passes with the oldest supported release"):
        passes(project, f"mvn -B test {QUICK}", 2)
    replace(pom, "3.2.12", "3.0.5")
    shutil.rmtree(project.directory / "target")
    with project.case("an older release is rejected with the least version and the alternative"):
        rejection = r"needs spring-kafka-test 3\.1 .* 3\.0\.\d+\..*ottla run"
        project.shell(f"mvn -B test {QUICK}", code=1, says=rejection, seconds=SECONDS_MAX)


def embedded_kafka(suite: Suite) -> None:
    project = suite.boot_with_embedded_kafka()
    with project.case("the same tests pass"):
        passes(project, f"mvn -B test {QUICK}", TESTS_OF_BOTH)


def times(suite: Suite) -> None:
    projects = [suite.boot_with_embedded_kafka(), suite.boot("@EmbeddedOttla")]
    seconds: dict[str, list[tuple[float, float]]] = {project.name: [] for project in projects}
    with projects[1].case("the page's class is timed with both annotations"):
        for project in projects:
            project.shell("mvn -B test-compile", tries=3, seconds=SECONDS_MAX)
        for project in projects * suite.rounds:
            begin = time.monotonic()
            passes(project, "mvn -B test -Dtest=OrdersTest", 2)
            whole = time.monotonic() - begin
            seconds[project.name].append((float(result(project, "OrdersTest").attrib["time"]), whole))
        for name, pairs in seconds.items():
            of_class, whole = map(statistics.median, zip(*pairs, strict=True))
            print(f"  {name}: the class takes {of_class:.1f} s, and all of mvn test {whole:.1f} s", flush=True)


def quarkus(suite: Suite) -> None:
    project = suite.project("Quarkus")
    shutil.copytree(PROJECTS / "quarkus", project.directory, dirs_exist_ok=True)
    with project.case("its test uses the broker of ottla run"):
        passes(project, f"{suite.page['run'].strip()} {QUICK}", 1)


def other_embedded(suite: Suite) -> None:
    project = suite.project("docs/embedded.md")
    shutil.copytree(PROJECTS / "embedded", project.directory, dirs_exist_ok=True)
    replace(project.directory / "pom.xml", "</dependencies>", suite.java["dependency"] + "</dependencies>")
    for name, code in blocks_of((packages.DOCS / "embedded.md").read_text()).items():
        (project.directory / name).parent.mkdir(parents=True, exist_ok=True)
        (project.directory / name).write_text(code)
    with project.case("its Java and Scala tests pass"):
        both = r"(?s)Tests run: 1, Failures: 0, Errors: 0, Skipped: 0.*Tests: succeeded 1, failed 0"
        project.shell(f"mvn -B test {QUICK}", says=both, seconds=SECONDS_MAX)


def passes(project: packages.Project, command: str, tests: int) -> None:
    project.shell(command, says=rf"(?m)Tests run: {tests}, Failures: 0, Errors: 0, Skipped: 0\S*$", seconds=SECONDS_MAX)


def result(project: packages.Project, test: str) -> ElementTree.Element:
    return ElementTree.parse(project.directory / f"target/surefire-reports/TEST-example.{test}.xml").getroot()


def replace(file: Path, old: str, new: str) -> None:
    file.write_text(file.read_text().replace(old, new))


CASES: dict[str, Callable[[Suite], None]] = {
    "boot": boot,
    "boot-3": boot_3,
    "oldest": oldest,
    "embedded-kafka": embedded_kafka,
    "times": times,
    "quarkus": quarkus,
    "other-embedded": other_embedded,
}
