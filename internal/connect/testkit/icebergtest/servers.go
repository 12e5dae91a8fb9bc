// Package icebergtest starts Apache Iceberg's REST catalog with an S3 store, and the engines that judge the tables that Gregor
// writes. test/integration installs them as the systems "iceberg" and "spark".
package icebergtest

import (
	"embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/test/harness"
)

// The store's bucket and login.
const Bucket, Region, Key, Secret = "lake", "us-east-1", "key", "secret-secret"

//go:embed Catalog.java Spark.java judge.py engines.py
var programs embed.FS

// Servers are a REST catalog and the store of its tables. They listen on the loopback interface.
type Servers struct {
	Catalog, Store string // HOST:PORT
	Client         *minio.Client
}

// StartServers starts a catalog without namespaces. It takes about 20 seconds, so tests should share one.
func StartServers(t testing.TB) *Servers {
	t.Helper()
	s := &Servers{Catalog: harness.Address(), Store: fmt.Sprint("127.0.0.1:", connecttest.StartS3(t, Key, Secret))}
	command := java(t, "GREGOR_ICEBERG_JARS", "Catalog.java", "-Xmx400m", "-Dorg.slf4j.simpleLogger.defaultLogLevel=off")
	command.Args = slices.Concat(command.Args, s.arguments(), []string{"warehouse=s3://" + Bucket})
	catalog := harness.Launch(t, command)
	var err error
	s.Client, err = minio.New(s.Store, &minio.Options{Creds: credentials.NewStaticV4(Key, Secret, ""), Region: Region})
	must(t, err)
	must(t, catalog.Await(t.Context(), harness.Patience, harness.Listening(s.Catalog)))
	harness.Retry(t, func() error { return s.Client.MakeBucket(t.Context(), Bucket, minio.MakeBucketOptions{}) })
	harness.Retry(t, func() error { // the first file makes the store allocate its volumes
		_, err := s.Client.PutObject(t.Context(), Bucket, "first", strings.NewReader("1"), 1, minio.PutObjectOptions{})
		return err
	})
	return s
}

func (s *Servers) properties() map[string]string {
	return map[string]string{"type": "rest", "uri": "http://" + s.Catalog, "io-impl": "org.apache.iceberg.aws.s3.S3FileIO",
		"s3.endpoint": "http://" + s.Store, "s3.path-style-access": "true", "client.region": Region,
		"s3.access-key-id": Key, "s3.secret-access-key": Secret}
}

func (s *Servers) arguments() (pairs []string) {
	for name, value := range s.properties() {
		pairs = append(pairs, name+"="+value)
	}
	return pairs
}

// Config returns the options with which Gregor's sink, or Apache's, uses the servers.
func (s *Servers) Config() connect.Config {
	config := connect.Config{}
	for name, value := range s.properties() {
		config["iceberg.catalog."+name] = value
	}
	return config
}

// Table tells a judge where to find a table.
type Table struct {
	Name      string
	Directory string            // of the table itself, or empty
	Catalog   map[string]string // the properties of a REST catalog, or nil
}

// Table returns the table NAMESPACE.TABLE of the catalog.
func (s *Servers) Table(name string) Table { return Table{Name: name, Catalog: s.properties()} }

// InDirectory returns the table NAMESPACE.TABLE of a directory.
func InDirectory(warehouse, name string) Table {
	return Table{Name: name, Directory: filepath.Join(warehouse, strings.ReplaceAll(name, ".", "/"))}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func installed(t testing.TB, variable string) string {
	t.Helper()
	if _, err := os.Stat(os.Getenv(variable)); err != nil {
		t.Fatalf("%s names nothing; use make integration SYSTEMS=iceberg,spark,engines", variable)
	}
	return os.Getenv(variable)
}

// program returns the command that runs one of the programs in a directory of its own.
func program(t testing.TB, interpreter, name string, options ...string) *exec.Cmd {
	t.Helper()
	command := exec.Command(interpreter, append(options, name)...)
	command.Dir = t.TempDir()
	// Amazon's libraries must not ask the network for keys or a region.
	command.Env = append(os.Environ(), "AWS_EC2_METADATA_DISABLED=true", "AWS_REGION="+Region)
	source, err := programs.ReadFile(name)
	must(t, err)
	must(t, os.WriteFile(filepath.Join(command.Dir, name), source, 0o600))
	return command
}

// java favors a cheap start over speed.
func java(t testing.TB, jars, name string, options ...string) *exec.Cmd {
	t.Helper()
	options = append(options, "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Djava.io.tmpdir="+t.TempDir(),
		"-Dfile.encoding=UTF-8", "-cp", installed(t, jars)+"/*")
	return program(t, "java", name, options...)
}
