package cli

import (
	"io"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// silentListener returns the address of a listener that accepts connections and never answers.
func silentListener(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			t.Cleanup(func() { _ = c.Close() })
		}
	}()
	return l.Addr().String()
}

func TestTimeoutAppliesToSilentAddresses(t *testing.T) {
	t.Parallel()
	wantTimeouts(t, silentListener(t))
}

// wantTimeouts checks that commands give up on an address that does not answer.
func wantTimeouts(t *testing.T, address string) {
	var all sync.WaitGroup
	defer all.Wait()
	for _, command := range []string{"topic list", "produce t x", "consume t", "status", "health", "bench produce", "cluster spread"} {
		all.Go(func() {
			r := run("", append(strings.Fields(command), "-b", address, "--timeout", "300ms")...)
			if r.status == 0 || !strings.Contains(r.stderr, "no answer within 300ms") {
				t.Errorf("%s: status %d, stderr %s", command, r.status, r.stderr)
			}
		})
	}
}

func TestCtrlCInterruptsCommandWaitingForBroker(t *testing.T) {
	received := make(chan os.Signal, 1)
	signal.Notify(received, os.Interrupt) // so that a late signal does not kill the test process
	defer signal.Stop(received)
	address := silentListener(t)
	for _, command := range []string{"topic list", "produce t x", "consume t", "consume t -e", "cluster spread"} {
		done := make(chan result)
		go func() { done <- run("", append(strings.Fields(command), "-b", address, "--timeout", "1h")...) }()
		ended := false
		for !ended {
			select {
			case r := <-done:
				ended = true
				if command != "consume t" && (r.status != 1 || r.stderr != "gregor: interrupted\n") {
					t.Errorf("%s: status %d, stderr %s", command, r.status, r.stderr)
				}
			case <-time.After(50 * time.Millisecond):
				if err := syscall.Kill(syscall.Getpid(), syscall.SIGINT); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
}

func TestConsumeEndsWhenItsReaderExits(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	sh.must("", "topic", "create", "t")
	sh.must("", "produce", "t", "first", "second")
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	status := make(chan int)
	var stderr strings.Builder
	go func() {
		status <- Main(testConnectors, sh.env, []string{"consume", "t"}, strings.NewReader(""), writer, &stderr)
	}()
	if _, err := io.ReadFull(reader, make([]byte, 6)); err != nil {
		t.Fatal(err)
	}
	if err := reader.Close(); err != nil {
		t.Fatal(err)
	}
	if s := <-status; s != 0 || stderr.Len() > 0 {
		t.Errorf("status %d, stderr %q", s, stderr.String())
	}
}

func TestContexts(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	b := sh.start()
	sh.set("GREGOR_BOOTSTRAP", "")
	sh.set("XDG_CONFIG_HOME", t.TempDir())
	sh.must("", "context", "create", "here", "-b", b.Addr())
	sh.must("", "topic", "create", "t")
	sh.must("secret\n", "context", "create", "prod", "-b", "127.0.0.1:1", "--user", "ann", "--password-stdin", "--tls")
	if r := sh.run("", "topic", "list"); r.status != 1 || !strings.Contains(r.stderr, "127.0.0.1:1") {
		t.Errorf("the new context is not the current one: status %d, stderr %s", r.status, r.stderr)
	}
	for _, choose := range [][]string{{"--context", "here"}, {"-b", b.Addr()}} {
		if out := sh.must("", append([]string{"topic", "list"}, choose...)...); !strings.Contains(out, "t ") {
			t.Errorf("%v: %s", choose, out)
		}
	}
	out := sh.must("", "context", "list")
	if !strings.Contains(out, "prod     yes      127.0.0.1:1") || strings.Contains(out, "secret") {
		t.Error(out)
	}
	name, err := sh.env.ContextsFile()
	if err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(name); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("mode %v, error %v", info.Mode(), err)
	}
	later := []string{"context", "create", "later", "-b", "127.0.0.1:1", "--user", "ann", "--password-env", "NOT_SET"}
	sh.must("", later...)
	if r := sh.run("", append(later, "--replace", "--ca", "missing.pem")...); r.status != 2 || !strings.Contains(r.stderr, "missing.pem") {
		t.Errorf("missing CA file: status %d, stderr %s", r.status, r.stderr)
	}
	if r := sh.run("", "context", "use", "her"); r.status != 2 || !strings.Contains(r.stderr, `did you mean "here"?`) {
		t.Errorf("status %d, stderr %s", r.status, r.stderr)
	}
	sh.must("", "context", "use", "here")
	sh.must("", "topic", "list")
	sh.must("", "context", "delete", "here")
}

func TestCommandConfigConnectsWithAJavaPropertiesFile(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	b := sh.start()
	sh.set("GREGOR_BOOTSTRAP", "127.0.0.1:1")
	name := filepath.Join(t.TempDir(), "client.properties")
	if err := os.WriteFile(name, []byte("bootstrap.servers="+b.Addr()+"\nclient.id=x\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	sh.must("", "topic", "create", "t", "--command-config", name)
	if err := os.WriteFile(name, []byte("security.protocol=SASL_SSL\nsasl.mechanism=NTLM\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if r := sh.run("", "topic", "list", "--command-config", name); r.status != 2 || !strings.Contains(r.stderr, "sasl.mechanism") {
		t.Errorf("status %d, stderr %s", r.status, r.stderr)
	}
}
