package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// jumpingMain replaces cmd/gregor/main.go in a node whose clock can jump.
const jumpingMain = `package main

import (
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/gregorhq/gregor/internal/app/cli"
	"github.com/gregorhq/gregor/internal/app/cli/command"
)

func main() {
	signals := make(chan os.Signal, 10)
	signal.Notify(signals, syscall.SIGUSR1, syscall.SIGUSR2)
	go func() {
		for s := range signals {
			switch s {
			case syscall.SIGUSR1:
				time.Jump += 3600
			case syscall.SIGUSR2:
				time.Jump -= 3600
			}
		}
	}()
	os.Exit(cli.Main(builtin.Plugins, command.ProcessEnvironment(), os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}
`

// buildJumpingClock builds Gregor with a modified time package, and returns the path of the binary. SIGUSR1 moves the
// process's wall clock forward by an hour, and SIGUSR2 moves it back by an hour. As with a real clock jump, the
// monotonic clock is unaffected. The host's clock does not change.
func buildJumpingClock(dir string) (string, error) {
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return "", fmt.Errorf("find the Go sources: %w", err)
	}
	original := filepath.Join(strings.TrimSpace(string(root)), "src/time/time.go")
	source, err := os.ReadFile(original)
	if err != nil {
		return "", err
	}
	const read = "sec, nsec, mono := runtimeNow()"
	if !strings.Contains(string(source), read) {
		return "", fmt.Errorf("%s does not contain %q: adapt buildJumpingClock to this version of Go", original, read)
	}
	main, err := filepath.Abs("cmd/gregor/main.go")
	if err != nil {
		return "", err
	}
	changed := strings.ReplaceAll(string(source), read, read+"\n\tsec += Jump") + "\nvar Jump int64 // seconds\n"
	replace := map[string]string{}
	for name, text := range map[string]string{original: changed, main: jumpingMain} { // any order
		replace[name] = filepath.Join(dir, filepath.Base(filepath.Dir(name))+".go")
		if err := os.WriteFile(replace[name], []byte(text), 0o600); err != nil {
			return "", err
		}
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	if err := os.WriteFile(filepath.Join(dir, "overlay.json"), overlay, 0o600); err != nil {
		return "", err
	}
	binary := filepath.Join(dir, "gregor")
	build := exec.Command("go", "build", "-overlay", filepath.Join(dir, "overlay.json"), "-o", binary, "./cmd/gregor")
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build a node whose clock can jump: %w: %s", err, out)
	}
	return binary, nil
}

// jumpClock sets the node's clock an hour ahead, restores it, sets it an hour behind, and restores it again. It waits
// two seconds after each jump.
func jumpClock(_ context.Context, n *node) error {
	for _, jump := range []syscall.Signal{syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGUSR2, syscall.SIGUSR1} {
		n.signal(jump)
		time.Sleep(2 * time.Second)
	}
	return nil
}
