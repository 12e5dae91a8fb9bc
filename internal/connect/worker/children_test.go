package worker

import (
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"
)

type panickingRegistry struct{}

func (panickingRegistry) RoundTrip(*http.Request) (*http.Response, error) { panic("bad schema") }

func TestRegistryPanicDoesNotEndTheWorker(t *testing.T) {
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	own, child := os.NewFile(uintptr(fds[0]), "own"), os.NewFile(uintptr(fds[1]), "child")
	defer own.Close()
	defer child.Close()
	conn, err := net.FileConn(own)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := io.WriteString(child, "GET /subjects HTTP/1.1\r\nHost: registry\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	p := &parent{options: &Options{}, logger: slog.New(slog.NewTextHandler(&log, nil))}
	p.options.Registry.Transport = panickingRegistry{}
	if p.accept(t.Context(), registryKind, conn.(*net.UnixConn)); !strings.Contains(log.String(), "bad schema") {
		t.Errorf("the log lacks the panic: %s", &log)
	}
}
