package builtin_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/builtin"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/connect/worker"
	"github.com/gregorhq/gregor/test/harness"
)

// prober is a worker with all connectors, which may use the files in dir.
type prober struct{ url, dir string }

func startProber(t *testing.T) prober { return startProberIn(t, t.TempDir()) }

func startProberIn(t *testing.T, dir string) prober {
	p := prober{dir: dir}
	p.url, _ = workertest.StartWith(t, gregortest.Start(t).Addr(), func(o *worker.Options) {
		o.Plugins, o.Files = builtin.Plugins("4.4.0", 1<<30, 1<<30), p.dir
	})
	if err := workertest.Call("GET", p.url+"/connectors", nil, nil); err != nil { // waits until the worker has joined its group
		t.Fatal(err)
	}
	return p
}

// configOf takes a class, and options as key=value.
func configOf(line string) map[string]string {
	words := strings.Fields(line)
	config := map[string]string{"name": "probed", "connector.class": words[0]}
	for _, option := range words[1:] {
		key, value, _ := strings.Cut(option, "=")
		config[key] = value
	}
	return config
}

// want checks a configuration. The result begins with "invalid: ", "failed: " or "checked: ", and must have all the parts.
func (p prober) want(t *testing.T, line string, parts ...string) {
	t.Helper()
	var result struct {
		Configs    []struct{ Value struct{ Errors []string } }
		Connection struct {
			Checked string
			Failure *host.Failure
		}
	}
	config := configOf(line)
	url := p.url + "/connector-plugins/" + config["connector.class"] + "/config/validate?connect=true"
	if err := workertest.Call("PUT", url, config, &result); err != nil {
		t.Error(err)
		return
	}
	got := "checked: " + result.Connection.Checked
	if f := result.Connection.Failure; f != nil {
		got = "failed: " + f.Error()
	}
	for _, c := range result.Configs {
		if len(c.Value.Errors) > 0 {
			got = "invalid: " + c.Value.Errors[0]
		}
	}
	t.Log(config["connector.class"], got)
	if slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(got, part) }) {
		t.Errorf("%s: got %q, want %q", line, got, parts)
	}
}

const (
	captureOptions = " topic.prefix=p database.hostname=127.0.0.1 database.port=PORT database.user=u"
	s3Options      = " store.url=http://127.0.0.1:PORT s3.bucket.name=files aws.access.key.id=key aws.secret.access.key=secret"
	s3SinkLine     = "S3SinkConnector topics=t flush.size=1 format.class=io.confluent.connect.s3.format.json.JsonFormat" + s3Options
	mirrorOptions  = " source.cluster.bootstrap.servers=127.0.0.1:PORT source.cluster.alias=a"
)

// withSystem has a configuration for each connector that has a server.
var withSystem = []string{
	"PostgresConnector database.dbname=d" + captureOptions, "MySqlConnector" + captureOptions, "MariaDbConnector" + captureOptions,
	"JdbcSinkConnector topics=t connection.url=jdbc:postgresql://127.0.0.1:PORT/d",
	"JdbcSourceConnector mode=bulk topic.prefix=p connection.url=jdbc:mysql://127.0.0.1:PORT/d",
	"MongoSourceConnector connection.uri=mongodb://127.0.0.1:PORT",
	"MongoSinkConnector topics=t database=d connection.uri=mongodb://127.0.0.1:PORT",
	"MqttSourceConnector kafka.topic=t mqtt.topics=t mqtt.server.uri=tcp://127.0.0.1:PORT",
	"MqttSinkConnector topics=t mqtt.server.uri=tcp://127.0.0.1:PORT",
	"RedisSinkConnector topics=t redis.uri=redis://127.0.0.1:PORT",
	"ElasticsearchSinkConnector topics=t connection.url=http://127.0.0.1:PORT",
	"OpensearchSinkConnector topics=t connection.url=http://127.0.0.1:PORT",
	"io.aiven.kafka.connect.http.HttpSinkConnector topics=t http.url=http://127.0.0.1:PORT/hook",
	"io.confluent.connect.http.HttpSinkConnector topics=t http.api.url=http://127.0.0.1:PORT/hook",
	s3SinkLine, "S3SourceConnector" + s3Options,
	"IcebergSinkConnector topics=t iceberg.tables=d.t iceberg.catalog.uri=http://127.0.0.1:PORT",
	"MirrorConnector" + mirrorOptions, "MirrorSourceConnector" + mirrorOptions, "MirrorCheckpointConnector" + mirrorOptions,
}

func onPort(line string, port int) string { return strings.ReplaceAll(line, "PORT", fmt.Sprint(port)) }

func TestEachConnectorWithASystemIsProbed(t *testing.T) {
	t.Parallel()
	for _, p := range builtin.Plugins("4.4.0", 1<<30, 1<<30) {
		is := func(line string) bool { return strings.HasSuffix(p.Class, strings.Fields(line)[0]) }
		hasFile := slices.ContainsFunc(p.Options, func(o connect.Option) bool { return o.Name == "file" })
		hasNone := slices.ContainsFunc([]string{"DatagenConnector", "MirrorHeartbeatConnector", "SQL"}, is)
		if !slices.ContainsFunc(withSystem, is) && !hasFile && !hasNone {
			t.Errorf("%s needs a Probe, and a line in withSystem", p.Class)
		}
	}
}

func TestProbeFindsDeadAndSilentPorts(t *testing.T) {
	t.Parallel()
	p := startProber(t)
	silent, err := net.Listen("tcp", "127.0.0.1:0") // the kernel accepts the connections
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	dead := harness.Port()
	var checks sync.WaitGroup
	for _, line := range withSystem {
		verdict := "failed: "
		if strings.HasPrefix(line, "Mirror") { // its validation connects
			verdict = "invalid: "
		}
		checks.Go(func() { // each may wait for the whole time limit
			p.want(t, onPort(line, dead), verdict, "refused")
			p.want(t, onPort(line, silent.Addr().(*net.TCPAddr).Port), verdict)
		})
	}
	checks.Wait()
	if err := workertest.Call("PUT", p.url+"/connectors/probed/config", configOf(onPort(withSystem[0], dead)), nil); err != nil {
		t.Errorf("creating a connector needs its database: %v", err)
	}
}

func TestProbeChangesNothing(t *testing.T) {
	t.Parallel()
	p := startProber(t)
	p.want(t, "FileStreamSink topics=t file="+p.dir+"/out", "checked: ", "does not yet")
	p.want(t, "FileStreamSink topics=t file="+p.dir, "failed: ", "is a directory")
	p.want(t, "FileStreamSource topic=t file="+filepath.Join(t.TempDir(), "in"), "invalid: ", "may only use files in")
	p.want(t, "JdbcSinkConnector topics=t connection.url=jdbc:sqlite:"+p.dir+"/db", "checked: ", "does not yet")
	p.want(t, "IcebergSinkConnector topics=t iceberg.tables=d.t iceberg.catalog.warehouse="+p.dir+"/lake", "checked: ")
	if files, err := os.ReadDir(p.dir); err != nil || len(files) > 0 {
		t.Errorf("the checks have left %v, %v", files, err)
	}

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, password, _ := r.BasicAuth()
		switch {
		case r.Method != http.MethodGet:
			t.Errorf("the server got %s %s", r.Method, r.URL)
		case strings.HasPrefix(r.URL.Path, "/files"):
			w.WriteHeader(http.StatusForbidden)
			_, _ = io.WriteString(w, "<Error><Code>AccessDenied</Code></Error>")
		case password != "secret":
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	defer server.Close()
	port := server.Listener.Addr().(*net.TCPAddr).Port
	p.want(t, "HttpSinkConnector topics=t http.url="+server.URL+"/hook", "checked: ", "only a record can show")
	p.want(t, onPort(s3SinkLine, port), "checked: ", "only a write can show")
	p.want(t, onPort("S3SourceConnector"+s3Options, port), "failed: ", "does not allow")
	search := "OpensearchSinkConnector topics=t connection.username=u connection.url=" + server.URL
	p.want(t, search+" connection.password=wrong", "failed: ", "401")
	p.want(t, search+" connection.password=secret", "checked: ", "accepts the login")
}
