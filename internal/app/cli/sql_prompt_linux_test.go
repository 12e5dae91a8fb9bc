package cli

import (
	"bufio"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gregorhq/gregor/test/harness"
)

const ctrlC, ctrlD, arrowUp = "\x03", "\x04", "\x1b[A"

// sqlPrompt is "gregor sql" in a process that has a controlling terminal, so that Ctrl-C can become a signal.
type sqlPrompt struct {
	t        *testing.T
	process  *harness.Process
	keyboard *os.File
	screen   *bufio.Reader
}

func (sh *shell) openSQLPrompt() *sqlPrompt {
	keyboard, terminal := openTerminal(sh.t)
	defer terminal.Close()
	c := exec.Command(os.Args[0], "sql")
	c.Env = slices.Concat(sh.env.Variables, []string{runMain + "=1"})
	c.Stdin, c.Stdout, c.Stderr = terminal, terminal, terminal
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	process := harness.Launch(sh.t, c)
	watchdog := time.AfterFunc(harness.Patience, process.Kill) // that ends a read of the screen
	sh.t.Cleanup(func() {
		watchdog.Stop()
		_ = keyboard.Close()
	})
	p := &sqlPrompt{sh.t, process, keyboard, bufio.NewReader(keyboard)}
	p.types("", "Ctrl-D exits", "sql> ")
	return p
}

// types sends keys, and reads the screen until it has shown some texts, in order.
func (p *sqlPrompt) types(keys string, texts ...string) {
	p.t.Helper()
	if _, err := p.keyboard.WriteString(keys); err != nil {
		p.t.Fatal(err)
	}
	var shown strings.Builder
	for _, text := range texts {
		for start := shown.Len(); !strings.HasSuffix(shown.String()[start:], text); {
			c, err := p.screen.ReadByte()
			if err != nil {
				p.t.Fatalf("after %q, the screen lacks %q: %v\n%s", keys, text, err, &shown)
			}
			shown.WriteByte(c)
		}
	}
}

func (p *sqlPrompt) exits(keys string) {
	p.t.Helper()
	p.types(keys)
	if err := p.process.Wait(harness.Patience); err != nil {
		p.t.Fatal(err)
	}
}

func TestSQLPromptRunsStatementsAndSurvivesErrors(t *testing.T) {
	t.Parallel()
	p := paymentsShell(t).openSQLPrompt()
	p.types("SELECT\tSUM(amount) AS total\r", "...> ")
	p.types("FROM payments WHERE merchant <> ';\r", "...> ")
	p.types("';\r", "2059.50", "sql> ")
	p.types("SELECT amuont FROM payments;\r", "(line 1, column 8)", "did you mean amount", "sql> ")
	p.types("SET 'table.local-time-zone' = 'Asia/Tokyo';\r", "\n", "sql> ")
	p.types("SELECT EXTRACT(HOUR FROM created_at) * 111 FROM payments WHERE id = 1;\r", "999", "sql> ")
	p.types("CREATE TEMPORARY VIEW first AS SELECT id * 777 AS n FROM payments WHERE id = 1;\r", "\n", "sql> ")
	p.types("SELECT n + 1 FROM first;\r", "778", "sql> ")
	p.types("EXPLAIN CREATE MATERIALIZED VIEW largest AS SELECT id FROM payments\r", "...> ")
	p.types("QUALIFY ROW_NUMBER() OVER (ORDER BY amount DESC) = 1;\r", "rank-1", "sql> ")
	p.types("SELECT 11 * 11;\rSELECT 12 * 12;\r", "121", "144", "sql> ") // pasted
	p.exits(ctrlD)
}

func TestSQLPromptKeepsItsHistory(t *testing.T) {
	t.Parallel()
	sh := paymentsShell(t)
	p := sh.openSQLPrompt()
	p.types("SELECT 111 * 3;\r", "333", "sql> ")
	p.types(arrowUp+"\r", "333", "sql> ")
	p.exits(ctrlD)
	p = sh.openSQLPrompt()
	p.types(arrowUp+"\r", "333", "sql> ")
	p.exits("exit\r")
}

func TestSQLPromptStaysOpenAfterCtrlC(t *testing.T) {
	t.Parallel()
	sh := paymentsShell(t)
	p := sh.openSQLPrompt()
	p.types("SELECT nonsense\r", "...> ")
	p.types("FROM"+ctrlC, "sql> ")
	p.types("SELECT merchant FROM payments WHERE id > 4 EMIT CHANGES;\r", "=toys")
	sh.must(`{"id":6,"merchant":"games"}`+"\n", "produce", "payments")
	p.types("", "games")
	p.types(ctrlC, "sql> ")
	p.types("SELECT COUNT(*) * 111 FROM payments;\r", "666", "sql> ")
	p.exits(ctrlD)
}
