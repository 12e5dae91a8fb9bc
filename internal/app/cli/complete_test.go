package cli

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/gregortest"
)

func TestCompletion(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start(gregortest.With("node.id", "3")) // completion must not rely on a broker 0
	sh.must("", "topic", "create", "orders", "payments")
	sh.must("", "produce", "orders", "a")
	sh.must("", "consume", "orders", "-g", "billing", "-e")
	for line, want := range map[string]string{
		"topic describe ":                    "orders payments",
		"topic describe orders ":             "payments",
		"produce ":                           "orders payments",
		"consume --topic ":                   "orders payments",
		"group describe ":                    "billing",
		"consume orders --group ":            "billing",
		"cluster drain ":                     "3",
		"produce orders --compress ":         "none gzip snappy lz4 zstd",
		"topic list --output ":               "table json",
		"config get --topic orders ret":      "retention.ms",
		"config set --topic orders ret":      "retention.ms=",
		"config set --broker-defaults log.r": "log.retention.ms=",
		"topic create new --config ret":      "retention.ms=",
		"help topic ":                        "create",
		"start --log-level ":                 "debug info warn error",
		"start --set log.retention.h":        "log.retention.hours=",
	} {
		r := sh.run("", append([]string{"__complete"}, strings.Split(line, " ")...)...)
		var got []string
		for word := range strings.Lines(r.stdout) {
			name, _, _ := strings.Cut(strings.TrimSpace(word), "\t")
			got = append(got, name)
		}
		if all := " " + strings.Join(got, " ") + " "; !strings.Contains(all, " "+want+" ") {
			t.Errorf("gregor %s: got%s, want %s", line, all, want)
		}
	}
}

func TestCompletedFlagsHavePlainDescriptions(t *testing.T) {
	t.Parallel()
	r := run("", "__complete", "start", "--log-l")
	if want := "--log-level\tlog LEVEL: debug, info, warn or error (default info, warn on a terminal)\n"; !strings.HasPrefix(r.stdout, want) {
		t.Errorf("got %q, want %q", r.stdout, want)
	}
}
