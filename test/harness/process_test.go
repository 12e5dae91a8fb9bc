package harness

import (
	"context"
	"errors"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestLogHoldsOnlyTheLatestRun(t *testing.T) {
	log := filepath.Join(t.TempDir(), "log")
	for _, word := range []string{"first", "second"} {
		p, err := Start(exec.Command("sh", "-c", "echo $0; echo error >&2", word), log)
		if err != nil {
			t.Fatal(err)
		}
		if err := p.Wait(Patience); err != nil {
			t.Fatal(err)
		}
		if got, want := p.Log(), word+"\nerror\n"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestOutputOutlivesProcess(t *testing.T) {
	p, err := StartPiped(exec.Command("head", "-n", "1"), "")
	if err != nil {
		t.Fatal(err)
	}
	_, err = io.WriteString(p.Input, "last words\n")
	if err := errors.Join(err, p.Wait(Patience)); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(p.Output); string(got) != "last words\n" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestStopKillsProcessThatIgnoresIt(t *testing.T) {
	p := Launch(t, exec.Command("sh", "-c", "trap '' TERM; echo deaf; exec sleep 600"))
	Eventually(t, "the process ignores SIGTERM", func() bool { return p.Log() == "deaf\n" })
	if err := p.Stop(time.Millisecond); !errors.Is(err, ErrKilled) || p.Running() {
		t.Errorf("got %v, running: %v", err, p.Running())
	}
}

func TestProcessEndsWithItsTest(t *testing.T) {
	var p *Process
	t.Run("owner", func(t *testing.T) { p = Launch(t, exec.Command("sleep", "600")) })
	if p.Running() {
		t.Error("the process is still running")
	}
}

func TestAwaitSaysWhyProcessExited(t *testing.T) {
	p := Launch(t, exec.Command("sh", "-c", "echo no disk; exit 3"))
	err := p.Await(t.Context(), Patience, Listening(Address()))
	if err == nil || !strings.HasPrefix(err.Error(), "sh has exited (exit status 3)") || !strings.Contains(err.Error(), "no disk") {
		t.Errorf("got %v", err)
	}
}

func TestAwaitReturnsLastFailure(t *testing.T) {
	if err := Await(t.Context(), 0, func() error { return io.EOF }); !errors.Is(err, io.EOF) {
		t.Errorf("after the timeout: got %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	tries := 0
	err := Await(ctx, Patience, func() error {
		tries++
		if tries == 1 {
			return io.EOF
		}
		cancel()
		return ctx.Err()
	})
	if !errors.Is(err, io.EOF) {
		t.Errorf("after an interrupted try: got %v", err)
	}
}
