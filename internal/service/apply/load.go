package apply

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/gregorhq/gregor/internal/base/textfile"
)

const (
	maxFileBytes = 32 << 20
	// maxExpansion is how many times as large as itself a file may be once its aliases are replaced, plus freeExpansion.
	maxExpansion  = 30
	freeExpansion = 1 << 20
	maxDepth      = 50
)

// Load reads files, and the YAML and SQL files in directories and their subdirectories. The path "-" stands for stdin. The
// error has all the mistakes that can be found without a cluster.
func Load(paths []string, stdin io.Reader, getenv func(name string) string) (*Spec, error) {
	l := &loader{getenv: getenv, seen: map[string]bool{}}
	for _, path := range paths {
		if err := l.argument(path, stdin); err != nil {
			return nil, err
		}
	}
	if l.count > 0 {
		return nil, l.err()
	}
	l.dropReferencedScripts()
	if !l.hasSection && len(l.spec.scripts) == 0 {
		return nil, fmt.Errorf("nothing to apply: the files have none of %s", strings.Join(Sections, ", "))
	}
	return &l.spec, l.spec.validate()
}

type loader struct {
	problems
	getenv     func(name string) string
	spec       Spec
	seen       map[string]bool // real paths, because links can lead to a file twice
	found      int
	hasSection bool
}

func (l *loader) argument(path string, stdin io.Reader) error {
	if path == "-" {
		return l.read("standard input", stdin)
	}
	before := l.found
	err := l.visit(path, true)
	if err == nil && l.found == before {
		return fmt.Errorf("%s has no .yaml, .yml or .sql files", path)
	}
	return err
}

// visit reads a directory or a file. A file that the user has not named must have the extension of YAML or SQL.
func (l *loader) visit(path string, named bool) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	isYAML := slices.Contains([]string{".yaml", ".yml"}, strings.ToLower(filepath.Ext(path)))
	if !named && !isYAML && !isScript(path) && !info.IsDir() {
		return nil
	}
	resolved := realPath(path)
	if l.seen[resolved] {
		l.found++
		return nil
	}
	l.seen[resolved] = true
	if info.IsDir() {
		return l.directory(path)
	}
	l.found++
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	return l.read(path, file)
}

func isScript(path string) bool { return strings.EqualFold(filepath.Ext(path), ".sql") }

func realPath(path string) string {
	absolute, _ := filepath.Abs(path)
	resolved, _ := filepath.EvalSymlinks(absolute) // this fails for a pipe
	return cmp.Or(resolved, path)
}

// dropReferencedScripts leaves a file to the connector that has it as the value of an option.
func (l *loader) dropReferencedScripts() {
	isReferenced := map[string]bool{}
	for _, c := range l.spec.Connectors {
		for _, v := range c.Config {
			if isScript(v.path) {
				isReferenced[realPath(v.filePath())] = true
			}
		}
	}
	l.spec.scripts = slices.DeleteFunc(l.spec.scripts, func(s script) bool { return isReferenced[realPath(s.file)] })
}

func (l *loader) directory(path string) error {
	entries, err := os.ReadDir(path)
	for _, entry := range entries {
		if err == nil && !strings.HasPrefix(entry.Name(), ".") {
			err = l.visit(filepath.Join(path, entry.Name()), false)
		}
	}
	return err
}

func (l *loader) read(name string, in io.Reader) error {
	data, err := io.ReadAll(io.LimitReader(in, maxFileBytes+1))
	if err != nil {
		return err
	}
	if len(data) > maxFileBytes {
		return fmt.Errorf("%s is larger than %d MiB: split it", name, maxFileBytes>>20)
	}
	text, err := textfile.Decode(data)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if strings.TrimSpace(text) == "" { // as after a command that failed, with its output redirected
		l.spec.Incomplete = append(l.spec.Incomplete, name+" is empty")
	}
	if isScript(name) {
		l.spec.scripts = append(l.spec.scripts, script{file: name, text: lineEnds.Replace(text)})
	} else {
		l.parse(decoder{&l.problems, name, l.getenv}, text)
	}
	return nil
}

func (l *loader) parse(d decoder, text string) {
	budget := maxExpansion*len(text) + freeExpansion
	documents := yaml.NewDecoder(strings.NewReader(text))
	for {
		var document yaml.Node
		if err := documents.Decode(&document); err == io.EOF {
			return
		} else if err != nil {
			line, cause := explainSyntax(err, text)
			l.fail(position{file: d.file, line: line}, "invalid YAML: %s", cause)
			return
		}
		root := document.Content[0]
		if n := overflow(root, &budget, 0); n != nil {
			l.fail(d.at(n), "the file is nested too deeply, or aliases make it over %d times as large", maxExpansion)
			return
		}
		if !isNull(root) {
			l.add(d, root)
		}
	}
}

func (l *loader) add(d decoder, root *yaml.Node) {
	cluster := l.spec.Cluster
	d.decode("the file", root, reflect.ValueOf(&l.spec).Elem())
	if cluster != "" && cluster != l.spec.Cluster {
		l.fail(l.spec.of("cluster"), "another file is for the cluster %q", cluster)
	}
	if l.spec.fields["exported-from"] > 0 {
		l.spec.origins = append(l.spec.origins, origin{l.spec.of("exported-from"), l.spec.ExportedFrom})
	}
	for _, name := range Sections {
		l.hasSection = l.hasSection || l.spec.fields[name] > 0
	}
}

// overflow subtracts the size of a node, with its aliases replaced, from a budget. It returns the node at which the
// budget or the depth runs out, or nil.
func overflow(n *yaml.Node, budget *int, depth int) *yaml.Node {
	const nodeBytes = 4
	*budget -= nodeBytes + len(target(n).Value)
	if *budget < 0 || depth > maxDepth {
		return n
	}
	for _, child := range target(n).Content {
		if found := overflow(child, budget, depth+1); found != nil {
			return found
		}
	}
	return nil
}

var (
	syntaxError   = regexp.MustCompile(`(?s)^(?:yaml: )?(?:line (\d+): )?(.*)`)
	unknownAnchor = regexp.MustCompile(`unknown anchor '(.*)' referenced`)
	badIndent     = regexp.MustCompile(`(?m)^ *\t`)
	controlByte   = regexp.MustCompile(`[\x00-\x08\x0b-\x1f\x7f]`)
)

// explainSyntax returns the line and the cause of a parser's error. It repeats no text from the file.
func explainSyntax(err error, text string) (line int, cause string) {
	lineAt := func(offset int) int { return 1 + strings.Count(text[:max(offset, 0)], "\n") }
	if anchor := unknownAnchor.FindStringSubmatch(err.Error()); anchor != nil {
		return lineAt(strings.Index(text, "*"+anchor[1])), "unknown alias; put quotes around a text that starts with *"
	}
	if at := controlByte.FindStringIndex(text); at != nil {
		return lineAt(at[0]), "the line has a control character"
	}
	parts := syntaxError.FindStringSubmatch(err.Error())
	line, _ = strconv.Atoi(parts[1])
	cause = parts[2]
	if strings.Contains(cause, "alphabetic or numeric") {
		cause += "; put quotes around a text that starts with * or &"
	} else if at := badIndent.FindStringIndex(text); at != nil {
		cause += fmt.Sprintf("; line %d is indented with a tab: use spaces", lineAt(at[0]))
	} else if at := strings.IndexRune(text, '\u00a0'); at >= 0 {
		cause += fmt.Sprintf("; line %d has a no-break space: use a plain one", lineAt(at))
	} else if strings.HasPrefix(text, "```") {
		cause += "; remove the Markdown fence"
	}
	return max(line, 1), cause
}
