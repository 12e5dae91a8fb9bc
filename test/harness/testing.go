package harness

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// Patience bounds every wait of a test. It only turns a hang into a failure. It is this long because a group takes
// 45 seconds to notice that a member was killed.
const Patience = 2 * time.Minute

// Launch starts a command, and kills it when the test ends. If the test has failed, it then prints the end of the log.
func Launch(t testing.TB, command *exec.Cmd) *Process {
	t.Helper()
	p, err := Start(command, filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			// Not Logf, which would bury the reason for the failure under the logs.
			fmt.Printf("%s: %s\n%s\n", t.Name(), command, p.Tail(12000))
		}
	})
	return p
}

// Eventually waits until the condition holds, and ends the test if it does not. What describes the condition.
func Eventually(t testing.TB, what string, condition func() bool) {
	t.Helper()
	Retry(t, Until(what, condition))
}

// Retry is like Eventually, for a condition that says why it does not hold.
func Retry(t testing.TB, try func() error) {
	t.Helper()
	// Not the test's context, which ends before the cleanup functions run.
	if err := Await(context.Background(), Patience, try); err != nil {
		t.Fatal(err)
	}
}
