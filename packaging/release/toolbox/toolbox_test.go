package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The test binary acts as the toolbox if it runs under the name of a command.
func TestMain(m *testing.M) {
	if commands[filepath.Base(os.Args[0])] != nil {
		main()
		return
	}
	m.Run()
}

func TestScripts(t *testing.T) {
	dir := t.TempDir()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for name := range commands {
		if err := os.Symlink(self, filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	for script, want := range map[string]string{
		`printf 'a\nb WORD\nc\n' >f; sed -i /WORD/d f; echo $(<f)`: "a c\n",
		`echo 'one two' | cut -d' ' -f1`:                           "one\n",
		`echo 'echo $1; exit 3' >script; sh script word; echo $?`:  "word\n3\n",
		`sh -c 'echo $0 $1' name word`:                             "name word\n",
		`announce sh -c 'exit 4'; echo $?`:                         "4\n",
		`id=$(kafka-storage random-uuid); echo ${#id}`:             "22\n",
		`sed s/a/b/ f; echo $?`:                                    "sed: this image supports only: sed -i /WORD/d FILE\n1\n",
		`sleep soon; echo $?`:                                      "sleep: this image supports only: sleep SECONDS\n1\n",
		`kafka-storage format --add-scram x; echo $?`:              "gregor user create\" in the container\n1\n",
	} {
		command := exec.Command(filepath.Join(dir, "sh"), "-c", script)
		command.Dir, command.Env = t.TempDir(), []string{"PATH=" + dir}
		if out, err := command.CombinedOutput(); err != nil || !strings.HasSuffix(string(out), want) {
			t.Errorf("%s: got %q and %v, want %q", script, out, err, want)
		}
	}
}
