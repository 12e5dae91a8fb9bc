package gregortest_test

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
)

const stringSchema = `{"schema":"\"string\""}`

func expectAnswer(t *testing.T, method, url, body string, status int, part string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/vnd.schemaregistry.v1+json")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != status || !strings.Contains(string(answer), part) {
		t.Fatalf("%s %s: %s, %s, %v", method, url, response.Status, answer, err)
	}
}

func TestRegistryKeepsItsURLAndItsSchemas(t *testing.T) {
	t.Parallel()
	broker := gregortest.Start(t, gregortest.Secure())
	url := broker.RegistryURL()
	expectAnswer(t, "POST", url+"/subjects/a%2Fb/versions", stringSchema, http.StatusOK, `"id":1`)
	broker.Stop()
	expectAnswer(t, "GET", url+"/subjects", "", http.StatusServiceUnavailable, "stopped")
	broker.Restart()
	expectAnswer(t, "GET", url+"/subjects", "", http.StatusOK, `["a/b"]`)
	if again := broker.RegistryURL(); again != url {
		t.Errorf("the URL has changed from %s to %s", url, again)
	}
}

func TestClusterValidatesRecordsWithItsRegistry(t *testing.T) {
	t.Parallel()
	cluster := gregortest.StartCluster(t, 2)
	for _, broker := range cluster.Brokers { // one of them has to forward the request
		expectAnswer(t, "POST", broker.RegistryURL()+"/subjects/words-value/versions", stringSchema, http.StatusOK, `"id":1`)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Seeds()...), kgo.DefaultProduceTopic("words"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	validated := map[string]*string{"confluent.value.schema.validation": new("true")}
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 2, validated, "words"); err != nil {
		t.Fatal(err)
	}
	if err := client.ProduceSync(t.Context(), kgo.StringRecord("\x00\x00\x00\x00\x01\x02a")).FirstErr(); err != nil {
		t.Errorf("a record with the schema: %v", err)
	}
	if err := client.ProduceSync(t.Context(), kgo.StringRecord("plain")).FirstErr(); !errors.Is(err, kerr.InvalidRecord) {
		t.Errorf("a record without a schema: %v", err)
	}
}
