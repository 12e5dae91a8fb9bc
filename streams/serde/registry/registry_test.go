package registry_test

import (
	"bytes"
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/streams/serde/avro"
	"github.com/gregorhq/gregor/streams/serde/jsonschema"
	"github.com/gregorhq/gregor/streams/serde/registry"
	"github.com/gregorhq/gregor/streams/serde/registrytest"
	"github.com/gregorhq/gregor/test/harness"
)

// seven is the number 7 with the schema id 1.
var seven = []byte{0, 0, 0, 0, 1, 14}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func numbers(ctx context.Context, t *testing.T, c registry.Config) serde.Remote[int] {
	t.Helper()
	c.ApplicationID = "app"
	client, err := registry.NewClient(ctx, c)
	check(t, err)
	return avro.Must[int](client).(serde.Remote[int])
}

// startRegistry returns a registry that has the schema of seven, and a handler that forwards requests to it.
func startRegistry(t *testing.T) (*registrytest.Registry, http.Handler) {
	g := registrytest.Start(t)
	_, err := serde.ForTopic(avro.Must[int](g.Client), "numbers", false).Encode(nil, 7)
	check(t, err)
	target, err := url.Parse(g.URL)
	check(t, err)
	return g, httputil.NewSingleHostReverseProxy(target)
}

func serve(t *testing.T, handler http.HandlerFunc) string {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

func expectWorks(t *testing.T, s serde.Serde[int]) {
	t.Helper()
	if got, err := s.Decode(seven); got != 7 || err != nil {
		t.Errorf("Decode: %v, %v", got, err)
	}
	if got, err := s.Encode(nil, 7); !bytes.Equal(got, seven) || err != nil {
		t.Errorf("Encode: %v, %v", got, err)
	}
}

func expectUnavailable(t *testing.T, s serde.Serde[int], want string) {
	t.Helper()
	_, decoding := s.Decode(seven)
	_, encoding := s.Encode(nil, 7)
	for _, err := range []error{decoding, encoding} {
		text := fmt.Sprint(err)
		if !errors.Is(err, serde.ErrUnavailable) || !strings.Contains(text, want) || strings.Contains(text, "secret") {
			t.Errorf("got %v, want ErrUnavailable with %q and no password", err, want)
		}
	}
}

func TestOutageIsRetriedWithAWarning(t *testing.T) {
	for _, status := range []int{0, http.StatusTooManyRequests, http.StatusInternalServerError} {
		_, forward := startRegistry(t)
		var requests atomic.Int32
		address := serve(t, func(w http.ResponseWriter, r *http.Request) {
			switch {
			case requests.Add(1)%2 == 0:
				forward.ServeHTTP(w, r)
			case status == 0:
				panic(http.ErrAbortHandler)
			default:
				w.WriteHeader(status)
			}
		})
		var logged strings.Builder
		logger := slog.New(slog.NewTextHandler(&logged, nil))
		s := numbers(t.Context(), t, registry.Config{URL: address, User: "ann", Password: "secret", Logger: logger})
		var callers sync.WaitGroup
		for range 8 {
			callers.Go(func() { expectWorks(t, s) })
		}
		callers.Wait()
		if text := logged.String(); !strings.Contains(text, "level=WARN") || strings.Contains(text, "secret") {
			t.Errorf("status %d: the log is %q", status, text)
		}
	}
}

func TestNextURLIsTried(t *testing.T) {
	up, _ := startRegistry(t)
	down := registrytest.Start(t)
	down.SetDown(true)
	expectWorks(t, numbers(t.Context(), t, registry.Config{URL: down.URL + ", " + up.URL + "/"}))
}

func TestReadyFetchesInTheBackground(t *testing.T) {
	g, _ := startRegistry(t)
	g.SetDown(true)
	s := numbers(t.Context(), t, registry.Config{URL: g.URL})
	if s.Ready(seven) || !s.Ready(nil) || !s.Ready([]byte("no header")) {
		t.Error("Ready must be false only for the record with a schema id")
	}
	g.SetDown(false)
	harness.Eventually(t, "the schema is fetched", func() bool { return s.Ready(seven) })
}

func TestEndOfContextStopsOnlyTheWaiting(t *testing.T) {
	g, _ := startRegistry(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	used := numbers(ctx, t, registry.Config{URL: g.URL})
	_, err := used.Encode(nil, 7)
	check(t, err)
	down := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		cancel()
		w.WriteHeader(http.StatusBadGateway)
	})
	expectUnavailable(t, numbers(ctx, t, registry.Config{URL: down}), "context canceled")
	expectWorks(t, used.ForTopic("first-written-in-the-last-commit", false))
	g.SetDown(true)
	expectWorks(t, used)
}

func TestWrongSettingsAreNoBadRecord(t *testing.T) {
	for _, c := range []struct {
		status     int
		body, want string
	}{
		{401, ``, "check the user"},
		{403, `{"error_code":40301}`, "needs Describe"},
		{404, `page not found`, "check the URL"},
		{404, `{"error_code":404}`, "check the URL"},
		{200, `<html>`, "check the URL"},
		{200, `{}`, "check the URL"},
	} {
		address := serve(t, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(c.status)
			fmt.Fprint(w, c.body)
		})
		expectUnavailable(t, numbers(t.Context(), t, registry.Config{URL: address, User: "ann", Password: "secret"}), c.want)
	}
	g, _ := startRegistry(t)
	expectUnavailable(t, numbers(t.Context(), t, registry.Config{URL: strings.Replace(g.URL, "http", "https", 1)}), "HTTPS")
	_, err := serde.ForTopic(avro.Must[string](g.Client), "numbers", false).Encode(nil, "")
	if !errors.Is(err, serde.ErrUnavailable) || !strings.Contains(err.Error(), "incompatible") {
		t.Errorf("an incompatible schema: got %v", err)
	}
}

func TestBadRecordsAreOrdinaryErrors(t *testing.T) {
	g, _ := startRegistry(t)
	otherFormat, err := jsonschema.Must[int](g.Client).Encode(nil, 7)
	check(t, err)
	for _, data := range [][]byte{{}, []byte("plain"), {0, 0, 0, 0, 99, 14}, {0, 255, 0, 0, 0, 14}, seven[:5], otherFormat} {
		if _, err := avro.Must[int](g.Client).Decode(data); err == nil || errors.Is(err, serde.ErrUnavailable) {
			t.Errorf("%q: got %v", data, err)
		}
	}
}

func TestOnlyMissingSchemasAreRegistered(t *testing.T) {
	_, forward := startRegistry(t)
	registered := make(chan string, 10)
	s := numbers(t.Context(), t, registry.Config{URL: serve(t, func(w http.ResponseWriter, r *http.Request) {
		if path, ok := strings.CutSuffix(r.URL.Path, "/versions"); ok {
			registered <- strings.TrimPrefix(path, "/subjects/")
		}
		forward.ServeHTTP(w, r)
	})})
	expectWorks(t, s.ForTopic("numbers", false))
	for _, bound := range []serde.Serde[int]{s.ForTopic("out", true), s.ForTopic("out", false), s} {
		expectWorks(t, bound)
	}
	close(registered)
	for _, want := range []string{"out-key", "out-value", "app-schema-"} {
		if got := <-registered; !strings.HasPrefix(got, want) {
			t.Errorf("registered %q, want %q", got, want)
		}
	}
}

func TestClientFileSuppliesTLSAndLogin(t *testing.T) {
	const password = `secret "@/:%\`
	_, forward := startRegistry(t)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, got, _ := r.BasicAuth(); user != "ann" || got != password {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		forward.ServeHTTP(w, r)
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	ca, file := filepath.Join(t.TempDir(), "ca.pem"), filepath.Join(t.TempDir(), "java.properties")
	check(t, os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	login := &kit.SASL{Mechanism: "SCRAM-SHA-256", User: "ann", Password: password}
	check(t, os.WriteFile(file, []byte(kit.Connection{TLS: &kit.TLS{CA: ca}, SASL: login}.JavaProperties()), 0o600))

	expectWorks(t, numbers(t.Context(), t, registry.Config{URL: server.URL, ClientFile: file}))
	expectUnavailable(t, numbers(t.Context(), t, registry.Config{URL: server.URL, ClientFile: file, User: "bob"}), "401")
	expectUnavailable(t, numbers(t.Context(), t, registry.Config{URL: server.URL}), "certificate")
	for want, c := range map[string]registry.Config{
		"use https":          {ApplicationID: "a", URL: "http://" + server.Listener.Addr().String(), ClientFile: file},
		"ClientFile":         {ApplicationID: "a", URL: server.URL, ClientFile: file + ".missing"},
		"invalid Config.URL": {ApplicationID: "a", URL: server.Listener.Addr().String()},
		"ApplicationID":      {URL: server.URL},
	} {
		if _, err := registry.NewClient(t.Context(), c); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
