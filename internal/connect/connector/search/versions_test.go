//go:build integration

package search_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/connector/search"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

// versionTest has a topic, a sink and an index with one name. The document a has the version 2.
type versionTest struct {
	*testing.T
	server    *connecttest.OpenSearch
	client    *kgo.Client
	cluster   *kadm.Client
	name, url string
	config    map[string]string
}

func testVersions(t *testing.T, server *connecttest.OpenSearch) {
	for name, test := range map[string]func(*versionTest){
		"replayed": replayRecords, "grown": addPartition, "shorter": recreateTopic("a=new"), "longer": recreateTopic("a=new b=2 c=3 d=4"),
		"alike": recreateAlike,
	} {
		t.Run(name, func(t *testing.T) {
			v, broker := &versionTest{T: t, server: server, name: name}, gregortest.Start(t).Addr()
			var err error
			v.client, err = kgo.NewClient(kgo.SeedBrokers(broker), kgo.RecordPartitioner(kgo.ManualPartitioner()))
			v.must(nil, err)
			defer v.client.Close()
			v.cluster = kadm.NewClient(v.client)
			v.must(v.cluster.CreateTopic(t.Context(), 1, 1, nil, name))
			v.write(0, "a=first b=1 a=old")
			v.url, _ = workertest.StartWith(t, broker, func(o *worker.Options) {
				o.Plugins, o.CommitInterval = search.Plugins("1"), 50*time.Millisecond
			})
			v.config = map[string]string{"connector.class": "OpensearchSink", "topics": name, "connection.url": server.URL(),
				"key.converter": "StringConverter", "value.converter": "JsonConverter", "value.converter.schemas.enable": "false"}
			connecttest.Create(t, v.url, name, v.config)
			v.awaitValue("old")
			v.stop()
			test(v)
		})
	}
}

func (v *versionTest) must(_ any, err error) {
	if v.Helper(); err != nil {
		v.Fatal(err)
	}
}

func (v *versionTest) write(partition int32, pairs string) {
	v.client.PurgeTopicsFromClient(v.name)
	for pair := range strings.FieldsSeq(pairs) {
		key, value, _ := strings.Cut(pair, "=")
		r := &kgo.Record{Topic: v.name, Partition: partition, Key: []byte(key), Value: fmt.Appendf(nil, `{"v":%q}`, value)}
		v.must(v.client.ProduceSync(v.Context(), r).First())
	}
}

func (v *versionTest) tell(method, action string) {
	v.must(nil, connecttest.Call(method, v.url+"/connectors/"+v.name+"/"+action, nil))
}

func (v *versionTest) stop() {
	v.tell(http.MethodPut, "stop")
	connecttest.Eventually(v, func() bool {
		groups, err := v.cluster.DescribeGroups(v.Context(), "connect-"+v.name)
		return err == nil && groups["connect-"+v.name].State == "Empty"
	}, "the sink does not stop")
}

func (v *versionTest) awaitValue(want string) {
	v.Helper()
	connecttest.Eventually(v, func() bool { return get(v.T, v.server, "/"+v.name+"/_source/a") == fmt.Sprintf(`{"v":%q}`, want) },
		"the document does not become "+want)
}

// outcome resumes the sink, and returns its error. That is empty if the sink commits the given offset instead.
func (v *versionTest) outcome(partition, offset int) (trace string) {
	v.tell(http.MethodPut, "resume")
	connecttest.Eventually(v, func() bool {
		var status struct{ Tasks []struct{ Trace string } }
		var offsets json.RawMessage
		if workertest.Call("GET", v.url+"/connectors/"+v.name+"/status", nil, &status) == nil && len(status.Tasks) > 0 {
			trace = status.Tasks[0].Trace
		}
		_ = workertest.Call("GET", v.url+"/connectors/"+v.name+"/offsets", nil, &offsets) // the next call tries again
		committed := fmt.Sprintf(`"kafka_partition":%d,"kafka_topic":%q},"offset":{"kafka_offset":%d}`, partition, v.name, offset)
		return trace != "" || strings.Contains(string(offsets), committed)
	}, "the sink neither fails nor commits")
	return trace
}

func (v *versionTest) wantStop(partition, offset int) string {
	v.Helper()
	trace := v.outcome(partition, offset)
	if !strings.Contains(trace, "has the version 2") {
		v.Fatalf("got the error %q, and the document %s", trace, get(v.T, v.server, "/"+v.name+"/_source/a"))
	}
	return trace
}

func (v *versionTest) recreate(pairs string) {
	v.must(v.cluster.DeleteTopic(v.Context(), v.name))
	v.must(v.cluster.CreateTopic(v.Context(), 1, 1, nil, v.name))
	v.write(0, pairs)
}

func replayRecords(v *versionTest) {
	v.tell(http.MethodDelete, "offsets")
	if trace := v.outcome(0, 3); trace != "" {
		v.Fatal(trace)
	}
	v.awaitValue("old")
}

func addPartition(v *versionTest) {
	v.must(v.cluster.UpdatePartitions(v.Context(), 2, v.name))
	v.write(1, "a=new")
	setting := regexp.MustCompile(`set (write\.method)=(\w+)`).FindStringSubmatch(v.wantStop(1, 1))
	v.config[setting[1]] = setting[2]
	connecttest.Create(v.T, v.url, v.name, v.config)
	v.awaitValue("new")
}

func recreateTopic(pairs string) func(*versionTest) {
	return func(v *versionTest) {
		v.recreate(pairs)
		if trace := v.wantStop(0, len(strings.Fields(pairs))); !strings.Contains(trace, "gregor connector offsets "+v.name+" --reset") {
			v.Fatal(trace)
		}
		v.stop()
		call(v.T, v.server, http.MethodDelete, "/"+v.name, "")
		v.tell(http.MethodDelete, "offsets")
		v.tell(http.MethodPut, "resume")
		v.awaitValue("new")
	}
}

func recreateAlike(v *versionTest) {
	v.recreate("a=first b=1 a=new")
	if trace := v.outcome(0, 3); trace != "" {
		v.Fatal(trace)
	}
	if got := get(v.T, v.server, "/"+v.name+"/_source/a"); got != `{"v":"new"}` {
		v.Errorf("got %s", got)
	}
}
