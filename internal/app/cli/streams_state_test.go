package cli

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/streams/serde/avro"
	"github.com/gregorhq/gregor/streams/serde/registry"
)

// countByAvroKey runs the application "app" until it has counted a record, and returns that count.
func (n resetNode) countByAvroKey(url string) (int64, error) {
	type word struct{ Text string }
	ctx, stop := context.WithTimeout(n.Context(), time.Minute)
	defer stop()
	client, err := registry.NewClient(ctx, registry.Config{URL: url, ApplicationID: "app"})
	if err != nil {
		return 0, err
	}
	b := streams.NewBuilder()
	words := streams.StreamFrom(b, streams.NewTopic("in", serde.String, serde.String))
	keyed := streams.SelectKey(words, func(_, text string) word { return word{text} }).WithSerdes(avro.Must[word](client), serde.String)
	var last int64
	counts := keyed.GroupByKey().Count(streams.NewKVStore("n", avro.Must[word](client), serde.Int64))
	counts.ToStream().ForEach(func(_ word, count int64) {
		last = count
		stop()
	})
	topology, err := b.Build()
	if err != nil {
		return 0, err
	}
	app, err := streams.NewApp(topology, streams.Config{ApplicationID: "app", Brokers: []string{n.addr},
		Logger: slog.New(slog.NewTextHandler(n.Output(), nil))})
	if err == nil {
		err = app.Run(ctx)
	}
	return last, err
}

func startStateNode(t *testing.T) (n resetNode, registryURL string) {
	n = resetNode{T: t, sh: newShell(t)}
	b := n.sh.start()
	n.addr, registryURL = b.Addr(), b.RegistryURL()
	n.sh.set("GREGOR_REGISTRY", registryURL)
	n.want(0, "topic create in -p 1")
	n.wantNextCount(registryURL, 1)
	return n, registryURL
}

func (n resetNode) wantNextCount(url string, want int64) {
	n.Helper()
	n.sh.must("a\n", "produce", "in")
	if got, err := n.countByAvroKey(url); got != want || err != nil {
		n.Fatalf("counted %d, want %d: %v", got, want, err)
	}
}

func TestSchemaOfAStoreIsNotDeletedUnnoticed(t *testing.T) {
	t.Parallel()
	n, url := startStateNode(t)
	subject := regexp.MustCompile(`app-schema-\w+`).FindString(n.sh.must("", "schema", "list"))
	text := n.sh.must("", "schema", "show", subject)
	n.want(1, "schema delete --permanent "+subject, "application app will lose the state in its key-value store n", "--yes")
	n.want(0, "schema delete "+subject) // keeps the id
	n.wantNextCount(url, 2)
	n.want(0, "schema delete --permanent --yes "+subject, "application app loses the state")
	if _, err := n.countByAvroKey(url); !strings.Contains(fmt.Sprint(err), "n: its records have the schema id 1") {
		t.Fatalf("got %v", err)
	}
	for _, call := range [][3]string{
		{"PUT", "/mode/" + subject, `{"mode":"IMPORT"}`},
		{"POST", "/subjects/" + subject + "/versions", fmt.Sprintf(`{"id":1,"version":1,"schema":%q}`, text)},
	} {
		request, _ := http.NewRequest(call[0], url+call[1], strings.NewReader(call[2]))
		request.Header.Set("Content-Type", "application/json")
		response, err := http.DefaultClient.Do(request)
		if err != nil || response.Body.Close() != nil || response.StatusCode != http.StatusOK {
			t.Fatal(call, response, err)
		}
	}
	n.wantNextCount(url, 3)

	for _, unused := range []string{"app-schema-0123456789abcdef", "other-schema-0123456789abcdef"} {
		n.sh.must(`"int"`, "schema", "register", unused, "-", "--type", "avro")
		if r := n.sh.run("", "schema", "delete", "--permanent", unused); r.status != 0 || strings.Contains(r.text(), "application") {
			t.Error(r.text())
		}
	}
}

func TestRemedyForLostOffsetsWorksAsPrinted(t *testing.T) {
	t.Parallel()
	n, url := startStateNode(t)
	n.want(0, "group delete app")
	n.wantNextCount(url, 2)

	runRemedy := func(part string) {
		t.Helper()
		n.want(0, "group delete app")
		_, err := n.countByAvroKey(url)
		command := regexp.MustCompile(`"gregor (group reset [^"]*` + part + `[^"]*)"`).FindStringSubmatch(fmt.Sprint(err))
		if command == nil {
			t.Fatalf("got %v", err)
		}
		n.want(0, command[1])
	}
	n.sh.must("k=v\n", "produce", "app-n-changelog", "--key-delimiter", "=") // as by an instance that keeps no positions
	runRemedy("--offsets")
	n.wantNextCount(url, 3)
	n.want(0, "topic delete app-gregor-positions-changelog")
	runRemedy("latest")
	n.wantNextCount(url, 4)

	m, err := manifest.Parse([]byte(n.sh.must("", "consume", "app"+manifest.TopicSuffix, "-n", "1", "--from-beginning")))
	if err != nil {
		t.Fatal(err)
	}
	for name, store := range m.Stores { // as an earlier release writes it, which may have processed input without changing a store
		store.Inputs = nil
		m.Stores[name] = store
	}
	n.writeManifest("app", strings.ReplaceAll(string(m.Encode()), "\n", ""))
	runRemedy("latest")
	n.wantNextCount(url, 5)
}
