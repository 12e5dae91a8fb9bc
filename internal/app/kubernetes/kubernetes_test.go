package kubernetes

import (
	"context"
	"encoding/pem"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"

	"github.com/gregorhq/gregor/internal/app/setup"
)

// apiServer answers as kube-apiserver does, which test/e2e/packages runs.
type apiServer struct {
	*httptest.Server
	dir     string
	objects sync.Map // JSON by path
}

func startAPIServer(t *testing.T) *apiServer {
	s := &apiServer{dir: t.TempDir()}
	s.Server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		object, exists := s.objects.Load(r.URL.Path)
		if !exists || r.Header.Get("Authorization") != "Bearer secret" {
			http.Error(w, `{"message": "cannot get that resource"}`, http.StatusForbidden)
			return
		}
		_, _ = w.Write([]byte(object.(string)))
	}))
	t.Cleanup(s.Close)
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})
	for name, text := range map[string]string{"ca.crt": string(authority), "namespace": "shop", "token": "secret\n"} {
		if err := os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	s.objects.Store("/api/v1/nodes/m1", `{"metadata": {"labels": {"topology.kubernetes.io/zone": "west-1"}}}`)
	s.setAddress("own", `{"ip": "2001:db8::1"}`)
	s.setAddress("all", `{"ip": "192.0.2.2", "hostname": "all.example.org"}`)
	return s
}

func (s *apiServer) setAddress(service, ingress string) {
	s.objects.Store("/api/v1/namespaces/shop/services/"+service,
		`{"spec": {"ports": [{"port": 9094}]}, "status": {"loadBalancer": {"ingress": [`+ingress+`]}}}`)
}

func (s *apiServer) pod(t *testing.T, machine string) *Pod {
	host, port, _ := net.SplitHostPort(s.Listener.Addr().String())
	c, err := newClient(host, port, s.dir)
	if err != nil {
		t.Fatal(err)
	}
	return newPod(c, Options{Node: machine, Service: "EXTERNAL=own", Bootstrap: "all"}, s.dir)
}

// onLog is a writer that hands each line of a log to a function.
type onLog func(line string)

func (f onLog) Write(line []byte) (int, error) {
	f(string(line))
	return len(line), nil
}

func (f onLog) logger() *slog.Logger { return slog.New(slog.NewTextHandler(f, nil)) }

func TestPodWaitsForItsAddress(t *testing.T) {
	s := startAPIServer(t)
	s.setAddress("own", "")
	pod := s.pod(t, "m1")
	place, err := pod.Await(t.Context(), onLog(func(line string) {
		if !strings.Contains(line, "the Service own: its load balancer has no address yet") {
			t.Errorf("the log has %s", line)
		}
		s.setAddress("own", `{"ip": "2001:db8::1"}`)
	}).logger())
	if err != nil {
		t.Fatal(err)
	}
	o := pod.Apply(place, setup.Options{NodeID: -1, Advertise: []string{"PLAINTEXT://pod:9090+2"}, Environ: []string{"GREGOR_BROKER_RACK="}})
	if want := []string{"2001:db8::1", "all.example.org", "192.0.2.2"}; !reflect.DeepEqual(o.CertificateNames, want) {
		t.Errorf("the certificate gets %v, want %v", o.CertificateNames, want)
	}
	static, _, err := o.Resolve()
	if err != nil || static["broker.rack"] != "west-1" || static["advertised.listeners"] != "PLAINTEXT://pod:9092,EXTERNAL://[2001:db8::1]:9094" {
		t.Errorf("got the settings %v, %v", static, err)
	}
	o.Set = []string{"broker.rack=own"}
	if static, _, _ := o.Resolve(); static["broker.rack"] != "own" {
		t.Errorf("the zone has replaced the operator's rack: %v", static)
	}
}

func TestDeniedZoneIsNotAMissingZone(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	var logged string
	_, err := startAPIServer(t).pod(t, "denied").Await(ctx, onLog(func(line string) {
		logged = line
		cancel()
	}).logger())
	if !errors.Is(err, context.Canceled) || !strings.Contains(logged, "403 Forbidden: cannot get that resource") {
		t.Errorf("got %v, and the log %q", err, logged)
	}
}

func TestProcessRestartsWithoutTheAPIServer(t *testing.T) {
	s := startAPIServer(t)
	quiet := slog.New(slog.DiscardHandler)
	first, err := s.pod(t, "m1").Await(t.Context(), quiet)
	if err != nil {
		t.Fatal(err)
	}
	s.Close()
	if second, err := s.pod(t, "m1").Await(t.Context(), quiet); err != nil || !reflect.DeepEqual(first, second) {
		t.Errorf("got %v, %v, want %v", second, err, first)
	}
}

func TestMovedAddresses(t *testing.T) {
	s := startAPIServer(t)
	pod := s.pod(t, "m1")
	start, err := pod.Await(t.Context(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	expect := func(want ...string) {
		t.Helper()
		var causes []string
		for _, problem := range pod.Problems() {
			causes = append(causes, problem.Cause)
		}
		if !reflect.DeepEqual(causes, want) {
			t.Errorf("got %q, want %q", causes, want)
		}
	}
	check := func(answers bool) {
		t.Helper()
		if err := pod.check(t.Context(), start); (err == nil) != answers {
			t.Fatalf("the check returns %v", err)
		}
	}
	s.setAddress("all", `{"ip": "192.0.2.9", "hostname": "all.example.org"}`)
	check(true)
	expect()
	s.setAddress("own", `{"ip": "192.0.2.7"}`)
	s.setAddress("all", "")
	check(true)
	moved := []string{"The Service own has moved from 2001:db8::1 to 192.0.2.7.", "The Service all has lost the address all.example.org."}
	expect(moved...)
	s.Close()
	check(false)
	expect(moved...)
}
