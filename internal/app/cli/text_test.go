package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/base/textfile/textfiletest"
)

func saved(t *testing.T, name string, data []byte) string {
	t.Helper()
	name = filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(name, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestProduceReadsTextInEveryEncoding(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	topics := 0
	produced := func(stdin string, args ...string) string {
		topics++
		topic := fmt.Sprint("t", topics)
		sh.must("", "topic", "create", topic, "-p", "1")
		sh.must(stdin, append([]string{"produce", topic}, args...)...)
		return sh.must("", "consume", topic, "-e", "-f", `%k=%v;`, "--null-value", "~")
	}
	const want = "a=café;b=~;"
	for text, args := range map[string][]string{
		"a:café\nb:\n":   {"--key-delimiter", ":", "-Z"},
		"a café!\nb !\n": {"-f", `%k %v!\n`, "-Z"},
		"{\"key\": \"a\", \"value\": \"café\"}\n\n{\"key\": \"b\"}\n": {"--json"},
	} {
		for name, data := range textfiletest.Variants(text) {
			if got := produced(string(data), args...); got != want {
				t.Errorf("%v, %s: got %q", args, name, got)
			}
		}
		r := sh.run(string(textfiletest.Unmarked(text)), append([]string{"produce", "t1"}, args...)...)
		if r.status != 1 || !strings.Contains(r.stderr, "UTF-16 without a byte order mark") {
			t.Errorf("%v, without a mark: %s", args, r.text())
		}
	}
	unfinished := saved(t, "a.txt", []byte("\ufeffx"))
	if got := produced("", "-F", unfinished, "-F", unfinished); got != "~=x;~=x;" {
		t.Errorf("two files without a last line end give %q", got)
	}
	if got := produced("\x08\r\x10\r"); got != "~=\x08\r\x10\r;" {
		t.Errorf("a Protobuf message became %q", got)
	}
	const bytes = "\xff\xfea\r\n\xe9"
	for _, got := range []string{produced(bytes, "--whole"), produced("6 "+bytes, "-f", "%V %v"), produced(bytes+"\x00", "-f", `%v\x00`)} {
		if got != "~="+bytes+";" {
			t.Errorf("exact input became %q", got)
		}
	}
	for stdin, want := range map[string]string{"{}\n{\"value\": \"caf\xe9\"}": "line 2: the byte 0xE9 is not UTF-8", `{"value": "\ud83d"}`: "half of a character", "[{}]": "a JSON array"} {
		if r := sh.run(stdin, "produce", "t1", "--json"); r.status != 1 || !strings.Contains(r.stderr, want) {
			t.Errorf("%q: %s", stdin, r.text())
		}
	}
}

func TestSettingsAndPasswordsInEveryEncoding(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	b := gregortest.Start(t)
	sh.set("GREGOR_BOOTSTRAP", freeAddress(t)) // where a command goes that loses the file's first key
	for name, data := range textfiletest.Variants("bootstrap.servers=PLAINTEXT://" + b.Addr() + "\nflag\n") {
		if r := sh.run("", "topic", "list", "--command-config", saved(t, "client.properties", data)); r.status != 0 {
			t.Errorf("%s: %s", name, r.text())
		}
	}
	for name, data := range textfiletest.Variants("my café \n") {
		if got, err := command.NewPassword(data); err != nil || got != "my café " {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
	if r := sh.run("", "user", "create", "u", "-b", b.Addr(), "--password-file", saved(t, "p", []byte("caf\xe9"))); !strings.Contains(r.stderr, "not UTF-8") {
		t.Error(r.text())
	}
}

func TestNamesFromClientsCannotControlTheTerminal(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	b := sh.start()
	sh.must("", "topic", "create", "t", "-p", "1")
	sh.must("", "produce", "t", "x")
	const group = "g\x1b[2J\nforged"
	member, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.ClientID("c\x1b[2J\nforged"), kgo.ConsumerGroup(group), kgo.ConsumeTopics("t"))
	if err != nil {
		t.Fatal(err)
	}
	defer member.Close()
	if err := member.PollFetches(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"reset", group, "--topic", "t", "--to", "earliest"}, {"describe", group}, {"list"}, {"delete", group}} {
		got := sh.run("", append([]string{"group"}, args...)...)
		if text := got.stdout + got.stderr; !strings.Contains(text, "forged") || strings.Contains(text, "\x1b") || strings.Contains(text, "\nforged") {
			t.Errorf("%s: %q", args[0], text)
		}
	}
}

func TestSettingsOfAStoppedSecureNodeAreNotUsed(t *testing.T) {
	t.Parallel()
	h, cmd := machine{t, t.TempDir()}, new(cobra.Command)
	cmd.SetContext(environmentIn(h.home).Context(t.Context()))
	var c command.Connection
	c.Flags(cmd, cmd.Flags())
	secure := h.start(0, "--secure")
	if found, err := c.Resolve(); err != nil || found.TLS == nil {
		t.Errorf("while the node runs: %+v, %v", found, err)
	}
	secure.Kill()
	if found, err := c.Resolve(); err != nil || found.TLS != nil || found.Bootstrap[0] != nowhere.Bootstrap {
		t.Errorf("after it has stopped: %+v, %v", found, err)
	}
}

func TestVersionOfAnInstalledModule(t *testing.T) {
	t.Parallel()
	for version, want := range map[string]string{"v1.2.3": "v1.2.3", "v1.2.3+dirty": "v1.2.3-dirty", "(devel)": "unknown"} {
		if got := command.ModuleVersion(&debug.BuildInfo{Main: debug.Module{Version: version}}); got != want {
			t.Errorf("%s: got %s", version, got)
		}
	}
}
