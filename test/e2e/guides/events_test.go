//go:build integration && linux

package guides

import (
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
)

// prepareWithdrawals saves the guide's programs, builds the one in Go, and installs the client for Python.
const prepareWithdrawals = `
for language in go java python; do
	sed -n "/^\x60\{3\}$language$/,/^\x60\{3\}$/{/^\x60/!p}" ../../../docs/use/event-store.md > "$1/withdraw.$language"
done
go build -o "$1/withdraw" "$1/withdraw.go"
"$GREGOR_PYTHON" -m pip install -q --disable-pip-version-check --target "$1" confluent-kafka==2.16.2
ln -s "$GREGOR_KAFKA_JARS" "$1/jars"`

func TestEventStore(t *testing.T) {
	r := isolate(t, func(home string) {
		if out, err := exec.Command("bash", "-euo", "pipefail", "-c", prepareWithdrawals, "-", home).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	})
	if r == nil {
		return
	}
	r.install()
	r.open("node", "gregor start", serving)
	r.follow([]string{"docs/use/event-store.md"}, map[string]step{"curl -i": {want: `(?i)etag: "1"`}})
	java, python := "java -cp 'jars/*' withdraw.java", os.Getenv("GREGOR_PYTHON")+" withdraw.python"
	const withdrawals = "gregor consume accounts --key ann | grep -c -e -30"

	// Six programs race for 125, with a history of several pages.
	r.run(`for i in 1 2 3; do printf '0\n%.0s' {1..1000} | gregor produce accounts --key ann; done`, "")
	r.run("{ "+strings.Repeat("./withdraw & "+java+" & "+python+" & ", 2)+"wait; } 2>&1 | grep -c 'too little money'", "^2\n$")
	r.run(withdrawals, "^4\n$")

	// A race does not ensure a conflict, so a proxy makes a deposit just after a program's first load.
	var overtaken atomic.Bool
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "127.0.0.1:8082"})
	proxy.ModifyResponse = func(page *http.Response) error {
		if page.Header.Get("ETag") == "" || overtaken.Swap(true) {
			return nil
		}
		return r.try("gregor produce accounts --key ann 1", "")
	}
	listener, err := net.Listen("tcp", "127.0.0.1:8090")
	r.check(err)
	defer listener.Close()
	go func() { _ = http.Serve(listener, proxy) }()
	r.run("sed -i s/:8082/:8090/ withdraw.java withdraw.python; gregor produce accounts --key ann 60", "")
	for _, program := range []string{java, python} {
		overtaken.Store(false)
		r.run(program+"; gregor consume accounts --key ann | tail -3", "\n1\n-30\n$")
	}
	r.run(withdrawals, "^6\n$")
}
