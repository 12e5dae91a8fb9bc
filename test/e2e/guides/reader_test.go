//go:build integration && linux

// Package guides runs the commands of the README and of pages in docs as they are printed, in order. Each guide
// gets its own network, processes and home directory, so it can use the default ports. "make guides" runs the tests,
// which need root.
package guides

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gregorhq/gregor/test/harness"
)

const insideVariable = "GREGOR_GUIDE_HOME"

// command is a command of a guide, with the output that the guide prints for it.
type command struct{ text, output string }

var fence = regexp.MustCompile("(?ms)^( *)```(sh|console)\n(.*?)^ *```")

// commandsOf returns the commands in a page's sh and console blocks.
func commandsOf(t *testing.T, page string) (all []command) {
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	for _, block := range fence.FindAllStringSubmatch(string(text), -1) {
		continued := false
		for line := range strings.Lines(block[3]) {
			line = strings.TrimPrefix(line, block[1])
			typed, prompted := strings.CutPrefix(line, "$ ")
			switch {
			case continued:
				all[len(all)-1].text += line
			case prompted || block[2] == "sh":
				all = append(all, command{text: typed})
			default:
				all[len(all)-1].output += line
			}
			last := all[len(all)-1].text
			continued = strings.HasSuffix(last, "\\\n") || strings.Contains(last, "<<'EOF'") && !strings.HasSuffix(last, "\nEOF\n")
		}
	}
	return all
}

// step says what a reader does besides typing a command, and what they expect to see. Without a step, a command has to
// succeed and print what the guide shows.
type step struct {
	skip   bool
	before func() // what the text around the command tells the reader to do
	serves bool   // the command runs in its own terminal until it is stopped
	waits  bool   // the guide tells the reader to repeat the command until it shows the result
	fails  bool   // the command, which has one line, must exit with 1
	want   string // a regular expression for the output; it replaces the output in the guide
	after  func()
}

// reader follows a guide.
type reader struct {
	*testing.T
	home, dir string
	env       []string
	terminals map[string]*harness.Process // by the start of their command
}

// isolate runs the test again in new namespaces. It returns nil in the outer test. prepare runs outside, where it has
// a network.
func isolate(t *testing.T, prepare func(home string)) *reader {
	home := os.Getenv(insideVariable)
	if home == "" {
		t.Parallel()
		home = t.TempDir()
		prepare(home)
		inner := exec.CommandContext(t.Context(), os.Args[0], "-test.run", "^"+t.Name()+"$", "-test.v", "-test.timeout", "8m")
		inner.Env = append(os.Environ(), insideVariable+"="+home)
		inner.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS, Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWPID, Pdeathsig: syscall.SIGKILL}
		out, err := inner.CombinedOutput()
		if t.Logf("%s", out); err != nil {
			t.Fatal(err)
		}
		return nil
	}
	r := &reader{T: t, home: home, dir: home, terminals: map[string]*harness.Process{}, env: []string{"HOME=" + home, "PATH=" + os.Getenv("PATH")}}
	r.check(unix.Mount("proc", "/proc", "proc", 0, ""))
	r.write("hosts", "127.0.0.1 localhost new\n127.0.0.2 old\n")
	r.check(unix.Mount(filepath.Join(home, "hosts"), "/etc/hosts", "", unix.MS_BIND, ""))
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0)
	r.check(err)
	defer unix.Close(socket)
	loopback, err := unix.NewIfreq("lo")
	r.check(err)
	loopback.SetUint16(unix.IFF_UP)
	r.check(unix.IoctlIfreq(socket, unix.SIOCSIFFLAGS, loopback))
	r.write(".curlrc", "fail-with-body\nsilent\nshow-error\n") // an HTTP error fails the command
	r.write(".variables", "")
	return r
}

func (r *reader) check(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *reader) write(name, text string) {
	r.check(os.WriteFile(filepath.Join(r.home, name), []byte(text), 0o644))
}

// follow types the commands of pages, whose paths are relative to the repository. The keys of the steps are the starts
// of commands.
func (r *reader) follow(pages []string, steps map[string]step) {
	var commands []command
	for _, page := range pages {
		commands = append(commands, commandsOf(r.T, filepath.Join("../../..", page))...)
	}
	used := map[string]bool{}
	for _, c := range commands {
		key := ""
		for start := range steps {
			if strings.HasPrefix(c.text, start) && len(start) > len(key) {
				key = start
			}
		}
		s := steps[key]
		if used[key] = true; s.skip {
			continue
		}
		if s.before != nil {
			s.before()
		}
		if s.want == "" {
			s.want = outputPattern(c.output)
		}
		switch {
		case s.serves:
			r.open(key, c.text, s.want)
		case s.waits:
			r.until(c.text, s.want)
		case s.fails:
			r.run("status=0; "+strings.TrimSpace(c.text)+" || status=$?; test $status = 1", s.want)
		default:
			r.run(c.text, s.want)
		}
		if s.after != nil {
			s.after()
		}
	}
	for start := range steps {
		if !used[start] {
			r.Errorf("no command of %s starts with %q", pages, start)
		}
	}
}

// shell returns a shell that has the variables of the earlier commands.
func (r *reader) shell(ctx context.Context, text string) *exec.Cmd {
	c := exec.CommandContext(ctx, "bash", "-eo", "pipefail", "-c", ". ~/.variables; set -a\n"+text+"\nexport -p > ~/.variables")
	c.Dir, c.Env, c.WaitDelay = r.dir, r.env, time.Second
	return c
}

func (r *reader) try(text, want string) error {
	ctx, cancel := context.WithTimeout(r.Context(), 2*time.Minute)
	defer cancel()
	out, err := r.shell(ctx, text).CombinedOutput()
	if err != nil || !regexp.MustCompile("(?s)"+want).Match(out) {
		return fmt.Errorf("$ %s\n%.3000s\nerror: %v; want the output %s", text, out, err, want)
	}
	r.Logf("$ %s\n%.500s", strings.TrimSpace(text), out)
	return nil
}

func (r *reader) run(text, want string) { r.Helper(); r.check(r.try(text, want)) }

func (r *reader) eventually(try func() error) {
	r.Helper()
	r.check(harness.Await(r.Context(), 5*time.Minute, try))
}

func (r *reader) until(text, want string) {
	r.Helper()
	r.eventually(func() error { return r.try(text, want) })
}

// open runs a command in another terminal, and waits for its output.
func (r *reader) open(name, text, want string) {
	r.Helper()
	c := r.shell(r.Context(), "trap 'echo the command has ended' EXIT\n"+text+"\nexit")
	terminal := harness.Launch(r.T, harness.Detached(c))
	r.terminals[name] = terminal
	r.eventually(func() error {
		out := terminal.Log()
		if strings.Contains(out, "the command has ended") {
			r.Fatalf("$ %s\n%s", text, out)
		} else if !regexp.MustCompile(want).MatchString(out) {
			return fmt.Errorf("$ %s\n%s\nwant the output %s", text, out, want)
		}
		return nil
	})
	r.Logf("$ %s", strings.TrimSpace(text))
}

// stop sends a signal to all processes of a terminal, and waits until they have ended.
func (r *reader) stop(name string, signal syscall.Signal) {
	group := r.terminals[name].PID()
	r.check(syscall.Kill(-group, signal))
	for { // this process is the first of its namespace, so it inherits the orphans
		if _, err := syscall.Wait4(-group, nil, 0, nil); err != nil && err != syscall.EINTR {
			return
		}
	}
}
