package setup_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

func TestSettingsPrecedence(t *testing.T) {
	file := filepath.Join(t.TempDir(), "server.properties")
	text := "node.id=1\nnum.partitions=4\nlog.dirs=/file\nlisteners=PLAINTEXT://file:1\nlog.retention.hours=1\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	o := setup.Options{File: file, NodeID: -1}
	for _, step := range []struct {
		add  func()
		want map[string]string
	}{
		{func() {}, map[string]string{"node.id": "1", "num.partitions": "4", "log.dirs": "/file", "listeners": "PLAINTEXT://file:1"}},
		{func() {
			o.Environ = []string{"GREGOR_NODE_ID=2", "GREGOR_NUM_PARTITIONS=2", "GREGOR_LISTENERS=env:2", "NUM_PARTITIONS=9"}
		},
			map[string]string{"node.id": "2", "num.partitions": "2", "log.dirs": "/file", "listeners": "env:2"}},
		{func() { o.NodeID, o.DataDir, o.Listen = 3, "/flag", []string{"flag:3", "B://flag:4"} },
			map[string]string{"node.id": "3", "num.partitions": "2", "log.dirs": "/flag", "listeners": "flag:3,B://flag:4"}},
		{func() { o.Set = []string{"node.id=5", "num.partitions=5", "log.dirs=/set", "listeners=set:5"} },
			map[string]string{"node.id": "5", "num.partitions": "5", "log.dirs": "/set", "listeners": "set:5", "log.retention.hours": "1"}},
	} {
		step.add()
		static, _, err := o.Resolve()
		if err != nil {
			t.Fatal(err)
		}
		for key, want := range step.want {
			if static[key] != want {
				t.Errorf("%s is %q, want %q", key, static[key], want)
			}
		}
	}
}

func TestInvalidSettingsNameTheirSource(t *testing.T) {
	for _, o := range []setup.Options{
		{Set: []string{"log.retention.hous=1"}}, {Set: []string{"num.partitions"}}, {Set: []string{"num.partitions=many"}},
		{Environ: []string{"GREGOR_NUM_PARTITIONS=many"}}, {File: "/nowhere/server.properties"},
	} {
		o.NodeID = -1
		if static, _, err := o.Resolve(); err == nil {
			t.Errorf("%+v was accepted: %v", o, static)
		}
	}
	file := filepath.Join(t.TempDir(), "server.properties")
	if err := os.WriteFile(file, []byte("num.partition=3\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for where, o := range map[string]setup.Options{
		file:                       {File: file},
		"GREGOR_NUM_PARTITIONS":    {Environ: []string{"GREGOR_NUM_PARTITIONS=many"}},
		"--set num.partitions=few": {Environ: []string{"GREGOR_NODE_ID=1"}, Set: []string{"num.partitions=few"}},
	} {
		o.NodeID = -1
		if _, _, err := o.Resolve(); err == nil || !strings.HasPrefix(err.Error(), where+": ") {
			t.Errorf("the error for %s is: %v", where, err)
		}
	}
	if err := os.WriteFile(file, []byte("node.id=3\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, _, err := (setup.Options{File: file, NodeID: 1 << 31}).Resolve(); err == nil || !strings.HasPrefix(err.Error(), "invalid value 2147483648 ") {
		t.Errorf("the error for a node ID that overrides the one in a file is: %v", err)
	}
	// Unknown variables are reported, except those that Kubernetes sets if a service is called gregor.
	static, notices, err := setup.Options{NodeID: -1, Environ: []string{"GREGOR_SERVICE_HOST=10.0.0.1", "GREGOR_PORT_9092_TCP_ADDR=10.0.0.1",
		"GREGOR_BROKER_0_SERVICE_PORT=1", "GREGOR_NUM_PARTITION=3", "GREGOR_QQQQQQQQQQQQQQQQ=1"}}.Resolve()
	if err != nil || len(static) != 0 {
		t.Fatal(static, err)
	}
	if len(notices) != 2 || !strings.HasSuffix(notices[0], "GREGOR_NUM_PARTITION: did you mean GREGOR_NUM_PARTITIONS?") || !strings.HasSuffix(notices[1], "GREGOR_QQQQQQQQQQQQQQQQ") {
		t.Errorf("notices: %q", notices)
	}
}

// layersOf returns the settings of a node that has only static ones.
func layersOf(keys config.Static) config.Layers { return config.Layers{Static: keys.Layer()} }

func TestListeners(t *testing.T) {
	for _, c := range []struct {
		keys config.Static
		want []setup.Listener // nil: an error
	}{
		{config.Static{}, []setup.Listener{{"PLAINTEXT", "127.0.0.1", 9092, "PLAINTEXT"}}},
		{config.Static{"listeners": "0.0.0.0:1, [::1]:2"}, []setup.Listener{{"PLAINTEXT", "0.0.0.0", 1, "PLAINTEXT"}, {"PLAINTEXT", "::1", 2, "PLAINTEXT"}}},
		{config.Static{"listeners": "plaintext://:9092"}, []setup.Listener{{"PLAINTEXT", "", 9092, "PLAINTEXT"}}},
		{config.Static{"listeners": "PLAINTEXT://a:1,CONTROLLER://a:2", "controller.listener.names": "CONTROLLER"}, []setup.Listener{{"PLAINTEXT", "a", 1, "PLAINTEXT"}}},
		{config.Static{"listeners": "IN://a:1,OUT://a:2", "listener.security.protocol.map": "IN:PLAINTEXT,OUT:PLAINTEXT"},
			[]setup.Listener{{"IN", "a", 1, "PLAINTEXT"}, {"OUT", "a", 2, "PLAINTEXT"}}},
		{config.Static{"listeners": "SSL://a:1"}, []setup.Listener{{"SSL", "a", 1, "SSL"}}},
		{config.Static{"listeners": "OUT://a:1", "listener.security.protocol.map": "out:ssl"}, []setup.Listener{{"OUT", "a", 1, "SSL"}}},
		{config.Static{"listeners": "SASL_PLAINTEXT://a:1"}, []setup.Listener{{"SASL_PLAINTEXT", "a", 1, "SASL_PLAINTEXT"}}},
		{config.Static{"listeners": "OUT://a:1", "listener.security.protocol.map": "OUT:SASL_SSL"}, []setup.Listener{{"OUT", "a", 1, "SASL_SSL"}}},
		{config.Static{"listeners": "OUT://a:1"}, nil},
		{config.Static{"listeners": "CONTROLLER://a:1", "controller.listener.names": "CONTROLLER"}, nil},
		{config.Static{"listeners": "a"}, nil},
		{config.Static{"listeners": "a:70000"}, nil},
	} {
		got, err := setup.Listeners(layersOf(c.keys))
		if (err != nil) != (c.want == nil) || len(got) != len(c.want) {
			t.Errorf("%v: %v, %v", c.keys, got, err)
			continue
		}
		for i := range got {
			if got[i] != c.want[i] {
				t.Errorf("%v: %v", c.keys, got)
			}
		}
	}
}

func TestUnsupportedListenerNamesItsProtocol(t *testing.T) {
	for protocols, want := range map[string]string{"SECURE:TLS": "TLS", "": "SECURE"} {
		_, err := setup.Listeners(layersOf(config.Static{"listeners": "SECURE://a:1", "listener.security.protocol.map": protocols}))
		if err == nil || !strings.Contains(err.Error(), " uses "+want+",") {
			t.Errorf("the error for %q is: %v", protocols, err)
		}
	}
}

func TestAdvertisedListeners(t *testing.T) {
	for text, want := range map[string]map[string]setup.Listener{
		"":                           {},
		"kafka.example.org:9092":     {"": {"", "kafka.example.org", 9092, ""}},
		"IN://a:1,OUT://[2001::1]:2": {"IN": {"IN", "a", 1, ""}, "OUT": {"OUT", "2001::1", 2, ""}},
		"0.0.0.0:9092":               nil,
		"PLAINTEXT://[::]:9092":      nil,
		":9092":                      nil,
	} {
		got, err := setup.Advertised(layersOf(config.Static{"advertised.listeners": text}))
		if (err != nil) != (want == nil) || len(got) != len(want) {
			t.Errorf("%q: %v, %v", text, got, err)
		}
		for name, l := range want {
			if got[name] != l {
				t.Errorf("%q: %v", text, got)
			}
		}
	}
}

func TestSettingsForUnknownListenersAreReported(t *testing.T) {
	for _, c := range []struct {
		key, value string
		notices    int
	}{
		{"inter.broker.listener.name", "in", 0}, {"inter.broker.listener.name", "internal", 1},
		{"advertised.listeners", "b:1", 0}, {"advertised.listeners", "in://b:1,controller://b:2", 0}, {"advertised.listeners", "IN://b:1,OUT://b:2", 1},
	} {
		l := layersOf(config.Static{"listeners": "IN://a:1,CONTROLLER://a:2", "listener.security.protocol.map": "IN:PLAINTEXT",
			"controller.listener.names": "CONTROLLER", c.key: c.value})
		listens, err := setup.Listeners(l)
		if err != nil {
			t.Fatal(err)
		}
		all, err := setup.Advertised(l)
		if err != nil {
			t.Fatal(err)
		}
		if notices := setup.UnknownListeners(l, listens, all); len(notices) != c.notices {
			t.Errorf("%s=%s: %q", c.key, c.value, notices)
		}
	}
}

func TestListenerForOtherNodes(t *testing.T) {
	for _, c := range []struct {
		keys config.Static
		want int // -1: an error
	}{
		{config.Static{"listeners": "SSL://a:1,PLAINTEXT://a:2"}, 1},
		{config.Static{"listeners": "SSL://a:1,A://a:2,B://a:3", "inter.broker.listener.name": "b", "listener.security.protocol.map": "SSL:SSL,A:PLAINTEXT,B:PLAINTEXT"}, 2},
		{config.Static{"listeners": "SSL://a:1"}, 0},
		{config.Static{"listeners": "SASL_PLAINTEXT://a:1,SASL_SSL://a:2"}, 1},
		{config.Static{"listeners": "PLAINTEXT://a:1,SSL://a:2", "inter.broker.listener.name": "SSL"}, 1},
		{config.Static{"listeners": "PLAINTEXT://a:1,SSL://a:2", "security.inter.broker.protocol": "SSL"}, 1},
		{config.Static{"listeners": "PLAINTEXT://a:1,SSL://a:2", "security.inter.broker.protocol": "SASL_SSL"}, -1},
		{config.Static{"listeners": "SSL://a:1,PLAINTEXT://a:2", "security.inter.broker.protocol": "SSL", "inter.broker.listener.name": "SSL"}, -1},
	} {
		l := layersOf(c.keys)
		all, err := setup.Listeners(l)
		if err != nil {
			t.Fatal(err)
		}
		if err := setup.CheckProtocols(l, all, nil); (err != nil) != (c.want < 0) || err == nil && setup.ForNodes(l, all) != c.want {
			t.Errorf("%v: %d, %v", c.keys, setup.ForNodes(l, all), err)
		}
	}
}

func TestKafkaVariablesAreReadOnRequest(t *testing.T) {
	o := setup.Options{NodeID: -1, Environ: []string{"KAFKA_NUM_PARTITIONS=3", "GREGOR_NUM_PARTITIONS=2",
		"KAFKA_HEAP_OPTS=-Xmx1g", "KAFKA_PORT=tcp://10.0.0.1:9092", "KAFKA_INTER_BROKER_LISTENER_NAME=A"}}
	if static, notices, err := o.Resolve(); static["num.partitions"] != "2" || len(notices) > 0 {
		t.Errorf("without KafkaEnv: got %v, %v, %v", static, notices, err)
	}
	o.KafkaEnv = true
	static, notices, err := o.Resolve()
	if static["num.partitions"] != "3" || static["inter.broker.listener.name"] != "A" ||
		!slices.Equal(notices, []string{"ignoring unknown variable KAFKA_HEAP_OPTS"}) {
		t.Errorf("got %v, %v, %v", static, notices, err)
	}
}
