#!/usr/bin/env bash
# Installs the jars as the manual says, and runs the manual's examples, the tests and the checks. `make sdk` calls it.
# With the argument "spring", as in `make compat`, it runs only the Spring project: with each version of Boot, on gregor and on Kafka.
# The jars stay in the local Maven repository.
# shellcheck source=sdk/common.sh
. "$(dirname "$0")/../common.sh"
sources=$repo/sdk/jvm
export MAVEN_OPTS="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC ${MAVEN_OPTS:-}" # These JVMs end before the optimizing compiler pays off.

example testing.md "In Java" sh | bash -e
jar=$(echo ../gregor/bin/sdk/gregor-junit-*.jar)
version=${jar##*/gregor-junit-}
maven() { mvn --batch-mode --no-transfer-progress "-Dgregor.version=${version%.jar}" "-Dgregor.sources=$sources" "$@"; }

# spring BOOT EMBEDDED BROKER tests a new project with that version of Spring Boot and that value of gregor.embedded.
spring() {
	cd "$(mktemp -d "$scratch/spring.XXXXXX")"
	cp -R "$sources/spring/." .
	local edits="/<parent>/,/<\/parent>/s|<version>.*<|<version>$1<|"
	if [[ $1 == 3.* ]]; then
		cp -R src/boot3/. src/test/java
		edits+="; s|<kafka.group>.*<|<kafka.group>org.springframework.kafka<|; s|spring-boot-starter-kafka|spring-kafka|"
	fi
	sed "$edits" "$sources/spring/pom.xml" > pom.xml
	mkdir src/test/java/shop
	example spring.md "Add the dependency" java > src/test/java/shop/ShopTest.java
	example spring.md "Inject faults" java > src/test/java/shop/RetryTest.java
	example reference/test-packages.md "Spring Boot" java > src/test/java/shop/OwnBrokerTest.java
	example testing.md "In Java" java > src/test/java/OrdersTest.java # Boot 4 brings JUnit 6
	maven test -DfailIfNoTests "-Dgregor.embedded=$2" -DargLine=-XX:TieredStopAtLevel=1 2>&1 | tee log
	test "$(grep -c "gregor-spring: @EmbeddedKafka runs on $3" log)" = 1
}

oldest_boot=3.5.16 newest_boot=4.2.0
if [[ ${1:-} == spring ]]; then
	for boot in $oldest_boot $newest_boot; do
		spring "$boot" true gregor
		spring "$boot" false "Apache Kafka"
	done
	exit
fi

cp -R "$sources/test/." .
example testing.md "In Java" java > src/test/java/OrdersTest.java
maven test checkstyle:check
spring $newest_boot true gregor
