package harness

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
)

// Versions that are installed. Changing one here is all it takes.
const (
	KafkaVersion    = "4.4.0"
	ConfluentPython = "confluent-kafka, as python/requirements.txt pins it"
	// Clients for Node, as npm names them.
	KafkaJS       = "kafkajs 2.2.4"
	ConfluentNode = "@confluentinc/kafka-javascript 1.10.1"
	// KafkaJSRegistry is the client of schema registries that belongs to KafkaJS.
	KafkaJSRegistry = "@kafkajs/confluent-schema-registry 3.9.0"
	// ConfluentNodeRegistry has the serializers that belong to ConfluentNode.
	ConfluentNodeRegistry = "@confluentinc/schemaregistry 1.10.1"
	// Azurite emulates Azure Blob Storage. Versions up to 3.35 ignore where a listing is to start.
	Azurite = "azurite 3.37.0"
)

// JavaLines are the lines of the Java client that are tried: the newest, the
// last of the 2.x line, and the first with everything message format v2 has.
var JavaLines = []string{KafkaVersion, "2.8.2", "1.1.1"}

// AllJavaLines are the lines with a data path of their own since record format
// v2 came, for a wider run than the default.
const AllJavaLines = "0.11.0.3,1.0.2,1.1.1,2.0.1,2.1.1,2.4.1,2.8.2,3.0.2,3.3.2,3.6.2,3.9.1,4.0.0,4.1.1,4.3.1," + KafkaVersion

// AtLeast tells whether a version is major.minor or later.
func AtLeast(version string, major, minor int) bool {
	var a, b int
	if _, err := fmt.Sscanf(version, "%d.%d", &a, &b); err != nil {
		return false
	}
	return a > major || a == major && b >= minor
}

// root is the directory of compat-tests, wherever in gregor's tree the tests, or the
// benchmarks, run from. The binary does not know it: it may be built without paths.
var root = sync.OnceValue(func() string {
	dir, err := os.Getwd()
	if err != nil {
		panic(err)
	}
	for at := dir; ; at = filepath.Dir(at) {
		for _, found := range []string{at, filepath.Join(at, "compat-tests")} {
			module, err := os.ReadFile(filepath.Join(found, "go.mod"))
			if err == nil && bytes.Contains(module, []byte("gregor/compat-tests\n")) {
				return found
			}
		}
		if at == filepath.Dir(at) {
			panic("compat-tests is not beside or above " + dir)
		}
	}
})

// Root is the directory of compat-tests.
func Root() string { return root() }

func source(parts ...string) string { return filepath.Join(append([]string{root()}, parts...)...) }

func contents(paths ...string) ([]string, error) {
	var out []string
	for _, p := range paths {
		b, err := os.ReadFile(p)
		if err != nil {
			return nil, err
		}
		out = append(out, string(b))
	}
	return out, nil
}

// jars resolves a pom into a directory of jars.
func jars(name, pom string, properties ...string) (string, error) {
	inputs, err := contents(pom)
	if err != nil {
		return "", err
	}
	return Installed(name, append(inputs, properties...), func(dir string) error {
		mvn, err := Need("mvn", "the Java clients and Apache Kafka")
		if err != nil {
			return err
		}
		args := append([]string{
			"-q", "-B", "--no-transfer-progress", "-f", pom,
			"dependency:copy-dependencies", "-DoutputDirectory=" + dir, "-DincludeScope=runtime",
		}, properties...)
		return Run(dir, mvn, args...)
	})
}

// KafkaJars is a directory with the jars of Apache Kafka's broker and tools.
func KafkaJars() (string, error) {
	if _, err := Need("java", "Apache Kafka"); err != nil {
		return "", err
	}
	return jars("kafka-"+KafkaVersion, source("java", "kafka.pom.xml"), "-Dkafka="+KafkaVersion)
}

// ReleaseJars is KafkaJars of any release since 3.3.
func ReleaseJars(version string) (string, error) {
	if version == KafkaVersion {
		return KafkaJars()
	}
	if _, err := Need("java", "Apache Kafka"); err != nil {
		return "", err
	}
	pom := "kafka.pom.xml"
	if !AtLeast(version, 4, 0) {
		pom = "kafka3.pom.xml"
	}
	return jars("kafka-"+version, source("java", pom), "-Dkafka="+version)
}

// logging has a release log what the harness waits for.
func logging(version string) string {
	if AtLeast(version, 4, 0) {
		return "-Dlog4j2.configurationFile=" + source("java", "log4j2.properties")
	}
	return "-Dlog4j.configuration=file:" + source("java", "log4j.properties")
}

// ClientJars is a directory with one line of the Java client.
func ClientJars(version string) (string, error) {
	return jars("clients-"+version, source("java", "clients.pom.xml"), "-Dclients="+version)
}

// JavaFlags make short-lived JVMs start fast and stay small.
var JavaFlags = []string{"-Xmx384m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xshare:auto"}

// javaProgram compiles sources with a line of the Java client. It returns java
// and the class path to run them with.
func javaProgram(name, version string, sources ...string) (java, classPath string, err error) {
	return compileJava(name, func() (string, error) { return ClientJars(version) }, sources...)
}

// compileJava is javaProgram with any directory of jars.
func compileJava(name string, installJars func() (string, error), sources ...string) (java, classPath string, err error) {
	if java, err = Need("java", "the Java client"); err != nil {
		return "", "", err
	}
	javac, err := Need("javac", "the Java client")
	if err != nil {
		return "", "", err
	}
	libs, err := installJars()
	if err != nil {
		return "", "", err
	}
	inputs, err := contents(sources...)
	if err != nil {
		return "", "", err
	}
	classes, err := Installed(name, append(inputs, libs), func(dir string) error {
		return Run(dir, javac, append([]string{"-nowarn", "-encoding", "UTF-8", "-cp", libs + "/*", "-d", dir}, sources...)...)
	})
	return java, classes + ":" + libs + "/*", err
}

// Java starts the Java client of the given line.
func Java(version, bootstrap string) (Client, error) {
	sources := []string{source("java", "src", "Compat.java"), source("java", "src", "Txn.java")}
	codecs := []string{"none", "gzip", "snappy", "lz4"}
	if AtLeast(version, 1, 1) {
		sources = append(sources, source("java", "src", "Since11.java"))
	}
	if AtLeast(version, 2, 1) {
		codecs = append(codecs, "zstd")
	}
	if AtLeast(version, 2, 8) {
		sources = append(sources, source("java", "src", "Modern.java"))
	}
	if AtLeast(version, 4, 0) {
		sources = append(sources, source("java", "src", "Latest.java"))
	}
	java, classPath, err := javaProgram("java-"+version, version, sources...)
	if err != nil {
		return nil, err
	}
	args := append(append([]string{}, JavaFlags...), "-cp", classPath, "Compat", bootstrap)
	return startSession("java-"+version, codecs, java, args...)
}

// PythonBin is the interpreter of an environment with confluent-kafka.
func PythonBin() (string, error) { return pythonWith("python", "requirements.txt") }

// DuckDBDirectory has the program duckdb, which its makers publish on PyPI.
func DuckDBDirectory() (string, error) {
	python, err := pythonWith("duckdb", "duckdb-requirements.txt")
	return filepath.Dir(python), err
}

// pythonWith is the interpreter of an environment with what a file in python/ lists.
func pythonWith(name, list string) (string, error) {
	requirements := source("python", list)
	inputs, err := contents(requirements)
	if err != nil {
		return "", err
	}
	dir, err := Installed(name, inputs, func(dir string) error {
		python, err := Need("python3", "confluent-kafka")
		if err != nil {
			return err
		}
		if err := Run(dir, python, "-m", "venv", dir); err != nil {
			return &MissingError{What: "confluent-kafka", Reason: err.Error()}
		}
		return Run(dir, filepath.Join(dir, "bin", "pip"), "install", "-q", "--disable-pip-version-check", "-r", requirements)
	})
	return filepath.Join(dir, "bin", "python"), err
}

// RegistryPython is the command line of librdkafka's serializers against a schema registry.
func RegistryPython(url string) (program string, args []string, err error) {
	return registryPython("registry.py", url)
}

// EvolutionPython is that of a program that changes schemas with librdkafka's client.
func EvolutionPython(url string) (program string, args []string, err error) {
	return registryPython("evolution.py", url)
}

// ContractsPython is that of a program whose serializers validate and encrypt by rules.
func ContractsPython(url string) (program string, args []string, err error) {
	return registryPython("contracts.py", url)
}

// RecordsPython is that of a program that produces or consumes a record with librdkafka's serializers.
func RecordsPython(url string) (program string, args []string, err error) {
	return registryPython("records.py", url)
}

// RegistryPythonBin is an interpreter with Confluent's serializers.
func RegistryPythonBin() (string, error) {
	return pythonWith("python-registry", "registry-requirements.txt")
}

// CopiesPython is that of a program that checks gregor copy with random records. url is the source's registry.
func CopiesPython(url string) (program string, args []string, err error) {
	return registryPython("copies.py", url)
}

func registryPython(script, url string) (program string, args []string, err error) {
	python, err := RegistryPythonBin()
	return python, pythonArgs(script, url), err
}

// RegistryNode is that of KafkaJS's.
func RegistryNode(url string) (program string, args []string, err error) {
	return registryNode("registry.js", url)
}

// EvolutionNode is that of a program that changes schemas with KafkaJS's client.
func EvolutionNode(url string) (program string, args []string, err error) {
	return registryNode("evolution.js", url)
}

// LanguagesPython is that of a program that exchanges records with LanguagesNode.
func LanguagesPython(url string) (program string, args []string, err error) {
	return registryPython("languages.py", url)
}

// LanguagesNode is that of a program with Confluent's serializers for Node.js.
func LanguagesNode(url string) (program string, args []string, err error) {
	if program, args, err = nodeProgram("languages.js", "serializers"); err != nil {
		return "", nil, err
	}
	return program, append(args[:len(args)-1], url), nil
}

func registryNode(script, url string) (program string, args []string, err error) {
	program, args, err = nodeProgram(script, "registry")
	return program, append(args[:len(args)-1], url), err
}

// Python starts librdkafka's client, through confluent-kafka.
func Python(bootstrap string) (Client, error) {
	bin, err := PythonBin()
	if err != nil {
		return nil, err
	}
	return startSession("librdkafka", []string{"none", "gzip", "snappy", "lz4", "zstd"}, bin, source("python", "compat.py"), bootstrap)
}

// Kcat is the path of kcat, installed from Debian where this process may.
func Kcat() (string, error) {
	if path, err := exec.LookPath("kcat"); err == nil {
		return path, nil
	}
	apt, err := exec.LookPath("apt-get")
	switch {
	case err != nil:
		return "", &MissingError{What: "kcat", Reason: "not in the PATH, and no apt-get to install it with"}
	case os.Geteuid() != 0:
		return "", &MissingError{What: "kcat", Reason: "not in the PATH, and only root may run: apt-get install kcat"}
	}
	if err := Run("/", apt, "install", "-y", "-q", "--no-install-recommends", "kcat"); err != nil {
		if err := Run("/", apt, "update", "-q"); err != nil {
			return "", &MissingError{What: "kcat", Reason: err.Error()}
		}
		if err := Run("/", apt, "install", "-y", "-q", "--no-install-recommends", "kcat"); err != nil {
			return "", &MissingError{What: "kcat", Reason: err.Error()}
		}
	}
	path, err := exec.LookPath("kcat")
	if err != nil {
		return "", fmt.Errorf("kcat was installed but is not in the PATH: %w", err)
	}
	return path, nil
}

// TieredStorage returns the settings of a single Apache Kafka that has its tiered storage in a directory.
func TieredStorage(dir string) ([]string, error) {
	javac, err := Need("javac", "a tiered storage for Apache Kafka")
	if err != nil {
		return nil, err
	}
	libs, err := KafkaJars()
	if err != nil {
		return nil, err
	}
	program := source("java", "tiered", "DirectoryStorage.java")
	inputs, err := contents(program)
	if err != nil {
		return nil, err
	}
	classes, err := Installed("java-tiered", append(inputs, libs), func(dir string) error {
		return Run(dir, javac, "-nowarn", "-cp", libs+"/*", "-d", dir, program)
	})
	return []string{
		"remote.log.storage.system.enable=true", "remote.log.storage.manager.class.path=" + classes + "/",
		"remote.log.storage.manager.class.name=DirectoryStorage", "rsm.config.dir=" + dir, "remote.log.metadata.manager.listener.name=PLAINTEXT",
		"rlmm.config.remote.log.metadata.topic.replication.factor=1", "rlmm.config.remote.log.metadata.topic.min.isr=1",
		"rlmm.config.remote.log.metadata.topic.num.partitions=1",
	}, err
}

// JUnitJars is a directory with Apache Kafka's own tests of its clients.
func JUnitJars() (string, error) {
	return jars("junit-"+KafkaVersion, source("java", "junit.pom.xml"), "-Dkafka="+KafkaVersion)
}
