package cli

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gregorhq/gregor/gregortest"
)

const question = "Type yes to continue"

// openTerminal returns both sides of a new pseudo-terminal, which the caller must close.
func openTerminal(t *testing.T) (keyboard, terminal *os.File) {
	t.Helper()
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	check(err)
	check(unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(int(keyboard.Fd()), unix.TIOCGPTN)
	check(err)
	terminal, err = os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	check(err)
	return keyboard, terminal
}

// typing runs a command whose standard input and standard error are a terminal. If the command asks, typing calls answer,
// and types what that returns.
func (sh *shell) typing(answer func() string, line string) result {
	sh.t.Helper()
	keyboard, terminal := openTerminal(sh.t)
	defer keyboard.Close()
	var stdout, screen bytes.Buffer
	status := make(chan int, 1)
	go func() {
		defer terminal.Close()
		status <- Main(testConnectors, sh.env, strings.Fields(line), terminal, &stdout, terminal)
	}()
	for answered := false; ; {
		if _, err := io.CopyN(&screen, keyboard, 1); err != nil {
			return result{<-status, stdout.String(), strings.ReplaceAll(screen.String(), "\r", "")}
		}
		if !answered && strings.HasSuffix(screen.String(), question) {
			answered = true
			fmt.Fprintln(keyboard, answer())
		}
	}
}

func yes() string { return "yes" }
func no() string  { return "no" }

// declines checks that a command asks about a loss, and fails if the answer is no.
func (sh *shell) declines(line, loss string) {
	sh.t.Helper()
	r := sh.typing(no, line)
	if r.status != 1 || !strings.Contains(r.stderr, loss) || !strings.Contains(r.stderr, "nothing was changed: type yes") {
		sh.t.Errorf("gregor %s has not asked about %q:\n%s", line, loss, r.text())
	}
}

func (sh *shell) isNotAsked(line string) {
	sh.t.Helper()
	if r := sh.typing(no, line); r.status != 0 || strings.Contains(r.stderr, question) {
		sh.t.Errorf("gregor %s:\n%s", line, r.text())
	}
}

func TestTerminalAsksBeforeLossesThatCannotBeUndone(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start(gregortest.With("trash.retention.ms", "0"))
	sh.fillWithOldRecords("orders", "-c", "retention.bytes=-1")
	sh.says("topic create empty")
	sh.says("group reset g --topic orders --to 1 --create")

	sh.declines("topic delete orders", "topic orders will lose 3 records")
	sh.declines("topic trim orders --before 1", "will lose 1 record")
	sh.declines("topic alter orders -c retention.ms=3600000", "will lose up to 2 records")
	sh.declines("config set --topic orders retention.bytes=1", "the oldest segments of its 3 records")
	sh.declines("config set --topic orders cleanup.policy=compact", "only the last record of each key")
	sh.declines("config set --broker-defaults log.retention.ms=3600000", "topic orders will lose up to 2 records")
	sh.declines("config set --broker 0 log.cleanup.policy=compact", "only the last record of each key")
	sh.says("consume orders -e", "old older new")
	sh.says("config get --topic orders retention.ms", "604800000")

	sh.isNotAsked("topic alter orders -c retention.ms=518400000") // no record is that old
	sh.isNotAsked("config set --topic orders retention.bytes=1000000")
	sh.isNotAsked("config set --broker-defaults log.retention.ms=3600000") // the topic has its own now
	sh.declines("config unset --topic orders retention.ms", "will lose up to 2 records")
	sh.isNotAsked("topic delete orders --dry-run")
	sh.isNotAsked("topic delete empty")
	sh.isNotAsked("group reset g --to latest")
	sh.isNotAsked("group delete g")
	sh.isNotAsked("topic trim orders --before 1 --yes")

	recreate := func() string {
		sh.says("topic delete orders")
		sh.fillWithOldRecords("orders", "-c", "retention.ms=-1")
		return "yes"
	}
	if r := sh.typing(recreate, "topic delete orders"); r.status != 1 || !strings.Contains(r.stderr, "created again") {
		t.Error(r.text())
	}
	if r := sh.typing(yes, "topic delete orders"); r.status != 0 || r.stdout != "deleted topic orders\n" {
		t.Error(r.text())
	}
}

func TestTerminalDoesNotAskIfTheTrashKeepsTheRecords(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	sh.fillWithOldRecords("orders")
	sh.declines("topic trim orders --before 1 --permanent", "passes the trash by")
	sh.declines("topic alter orders -c cleanup.policy=compact", "cannot be undone")
	sh.isNotAsked("topic trim orders --before 1")
	sh.isNotAsked("topic alter orders -c retention.ms=3600000")
	sh.isNotAsked("topic delete orders")
	sh.declines("trash empty", "the trash will lose 2 entries")
}

func TestTerminalAsksBeforeAReplacementThatDoesHarm(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	sh.fillWithOldRecords("orders")
	sh.says("topic delete orders")
	replace := "trash restore " + sh.entries()[0].ID + " --replace"
	sh.says("topic create orders -p 3")
	sh.says("produce orders a")
	sh.declines(replace, "has 2 partitions less")
	sh.says("topic delete orders")
	sh.fillWithOldRecords("orders")
	sh.isNotAsked(replace)
	sh.says("consume orders -e", "old older new")
	sh.declines(replace, "already restored")
}

func TestQuestionDoesNotUseUpTheTimeout(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	sh.fillWithOldRecords("orders")
	slowly := func() string {
		time.Sleep(4 * time.Second)
		return "yes"
	}
	if r := sh.typing(slowly, "topic delete orders --permanent --timeout 4s"); r.status != 0 || !strings.Contains(r.stderr, question) {
		t.Error(r.text())
	}
}

// Cron, and programs that start a process without streams, give it /dev/null, which is a device like a terminal.
func TestNullDeviceIsNoTerminal(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	sh.fillWithOldRecords("orders")
	fd, err := unix.Open(os.DevNull, unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	null := os.NewFile(uintptr(fd), "/dev/stdin")
	defer null.Close()
	if status := Main(testConnectors, sh.env, strings.Fields("topic delete orders --permanent"), null, null, null); status != 0 {
		t.Errorf("exit status %d", status)
	}
}

func TestTerminalAsksBeforeTheBucketOrSchemasLoseAnything(t *testing.T) {
	n := startBackedUp(t)
	sh := newShell(t)
	sh.set("GREGOR_BOOTSTRAP", n.Daemon.Addresses()[0].String())
	sh.fillWithOldRecords("orders", "-c", "remote.storage.enable=true")
	sh.declines("topic alter orders -c remote.storage.enable=false -c remote.log.delete.on.disable=true", "the records in the bucket are deleted")
	sh.declines("schema delete orders-value --permanent", "subject orders-value will lose all its versions")
}

func TestShorterBackupRetentionNamesItsMoments(t *testing.T) {
	n := startBackedUp(t)
	sh := newShell(t)
	sh.set("GREGOR_BOOTSTRAP", n.Daemon.Addresses()[0].String())
	n.command("backup now", 0)
	sh.eventually("the backup would lose the restore points from 2", "backup", "start", "--retention", "1s", "--dry-run")
	sh.declines("backup start --retention 1s", "its retention goes from 7 days to 1 s")
	n.command("backup status", 0, "retention 7 days")
	sh.isNotAsked("backup start --retention 6d")
}

func TestExportToParquetRefusesATerminal(t *testing.T) {
	t.Parallel()
	terminal, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer terminal.Close()
	sh, _ := exportShell(t)
	var stderr bytes.Buffer
	status := Main(testConnectors, sh.env, strings.Fields("consume t -e -o parquet"), strings.NewReader(""), terminal, &stderr)
	if status != 2 || !strings.Contains(stderr.String(), "> FILE.parquet") {
		t.Errorf("status %d: %s", status, &stderr)
	}
}
