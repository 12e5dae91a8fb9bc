package query

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/term"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/sql/syntax"
)

const greeting = "End each statement with a semicolon. SHOW TABLES; lists the topics, Ctrl-C stops a query, and Ctrl-D exits."

var exitWords = []string{"exit", "quit", `\q`}

// prompt reads statements from a terminal. An error ends only its statement.
func (r *runner) prompt() error {
	in := r.cmd.InOrStdin().(*os.File) // it is a terminal
	keys := &keyboard{in: in}
	terminal := term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{keys, r.cmd.ErrOrStderr()}, "")
	terminal.History = loadHistory(r.Environment())
	r.status.notice(greeting)
	for {
		input, err := readStatements(terminal, keys)
		if errors.Is(err, io.EOF) {
			fmt.Fprintln(r.cmd.ErrOrStderr())
			return nil
		} else if err != nil {
			return err
		}
		r.start, r.results = len(r.script), 0
		r.script += input
		statements, err := syntax.ParseFrom(r.script, r.start)
		if err != nil {
			err = r.explain(err)
		} else {
			err = r.runAll(statements)
		}
		if err != nil {
			fmt.Fprintln(r.cmd.ErrOrStderr(), command.PrintableLines(err.Error()))
		}
	}
}

// readStatements reads lines until they are complete. It returns io.EOF if the user wants to leave.
func readStatements(terminal *term.Terminal, keys *keyboard) (input string, err error) {
	fd := int(keys.in.Fd())
	before, err := term.MakeRaw(fd)
	if err != nil {
		return "", err
	}
	defer func() { err = cmp.Or(err, term.Restore(fd, before)) }()
	if columns, lines, err := term.GetSize(fd); err == nil && columns > 0 {
		_ = terminal.SetSize(columns, lines) // it only redraws the line
	}
	for terminal.SetPrompt("sql> "); ; terminal.SetPrompt("...> ") {
		line, err := terminal.ReadLine()
		switch {
		case err != nil && !errors.Is(err, term.ErrPasteIndicator):
			return "", err
		case keys.takeInterrupt():
			return "", nil
		case input == "" && slices.Contains(exitWords, strings.ToLower(strings.Trim(line, "; "))):
			return "", io.EOF
		}
		if input += line + "\n"; syntax.IsComplete(input) || len(input) > syntax.MaxScriptBytes {
			return input, nil
		}
	}
}

// keyboard turns Ctrl-C into the keys that empty and end the line, because package term would end the prompt. It also passes on
// a tab as a space, since that package drops it.
type keyboard struct {
	in            *os.File
	pending       []byte
	isInterrupted bool
}

func (k *keyboard) Read(p []byte) (int, error) {
	const interrupt, toEnd, eraseLine = "\x03", "\x05", "\x15"
	if len(k.pending) == 0 {
		n, err := k.in.Read(p)
		if n == 0 {
			return 0, err
		}
		typed := string(p[:n])
		k.isInterrupted = k.isInterrupted || strings.Contains(typed, interrupt)
		k.pending = []byte(strings.NewReplacer(interrupt, toEnd+eraseLine+"\r", "\t", " ").Replace(typed))
	}
	n := copy(p, k.pending)
	k.pending = k.pending[n:]
	return n, nil
}

func (k *keyboard) takeInterrupt() (wasInterrupted bool) {
	wasInterrupted, k.isInterrupted = k.isInterrupted, false
	return wasInterrupted
}

const historyLines = 500

// history keeps the latest lines in a file beside the saved contexts. Without that file, they last as long as the prompt.
type history struct {
	file  string
	lines []string
}

func loadHistory(env command.Environment) *history {
	h := &history{}
	if contexts, err := env.ContextsFile(); err == nil {
		h.file = filepath.Join(filepath.Dir(contexts), "sql_history")
		stored, _ := os.ReadFile(h.file)
		h.lines = strings.FieldsFunc(string(stored), func(c rune) bool { return c == '\n' })
	}
	return h
}

func (h *history) Add(line string) {
	if strings.TrimSpace(line) == "" || len(h.lines) > 0 && h.At(0) == line {
		return
	}
	h.lines = append(h.lines[max(len(h.lines)+1-historyLines, 0):], line)
	if h.file != "" && os.MkdirAll(filepath.Dir(h.file), 0o700) == nil {
		_ = os.WriteFile(h.file, []byte(strings.Join(h.lines, "\n")+"\n"), 0o600)
	}
}

func (h *history) Len() int { return len(h.lines) }

func (h *history) At(age int) string { return h.lines[len(h.lines)-1-age] }
