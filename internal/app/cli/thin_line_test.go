package cli

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/test/harness/relay"
)

// startBehindLine starts a broker that the shell reaches only through a relay.
func (sh *shell) startBehindLine() *relay.Relay {
	line := relay.Start(sh.t, "")
	line.Redirect(sh.start(gregortest.With("advertised.listeners", "PLAINTEXT://"+line.Address)).Addr())
	sh.set("GREGOR_BOOTSTRAP", line.Address)
	return line
}

func TestThinLineOutlastsTimeoutOfProduce(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	line := sh.startBehindLine()
	sh.must("", "topic", "create", "t", "-p", "1")
	line.SetBandwidth(170_000)
	sh.must(strings.Repeat("x", 900_000), "produce", "t", "-z", "none", "--timeout", "4s")
}

func TestThinLineOutlastsTimeoutOfConsume(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	line := sh.startBehindLine()
	text := strings.Repeat("x", 900_000) + "\n"
	sh.must("", "topic", "create", "t", "-p", "1")
	sh.must(text, "produce", "t", "-z", "none")
	line.SetBandwidth(170_000)
	if got := sh.must("", "consume", "t", "-e", "--timeout", "4s"); got != text {
		t.Errorf("%d bytes became %d", len(text), len(got))
	}
	if _, down := line.Bytes(); down > int64(len(text))*3/2 {
		t.Errorf("downloaded %d bytes for a record of %d", down, len(text))
	}
}

func TestThinLineCarriesLittleForOneRecord(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	line := sh.startBehindLine()
	sh.must("", "topic", "create", "t", "-p", "24")
	sh.must("", "config", "set", "--topic", "t", "max.message.bytes=100000")
	sh.must(strings.Repeat(strings.Repeat("x", 999)+"\n", 5000), "produce", "t", "-z", "none")
	sh.must("", "consume", "t", "--offset", "beginning", "-n", "1")
	if _, down := line.Bytes(); down > 1<<20 {
		t.Errorf("downloaded %d bytes for one record", down)
	}
}
