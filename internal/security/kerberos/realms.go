package kerberos

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/base/textfile"
)

// realms is what krb5.conf says about realms. The library's parser follows no include, and refuses the usual file of Red Hat.
type realms struct {
	standard string
	cache    string
	kdcs     map[string][]string
	domains  map[string]string
	noDNS    bool

	machineStandard string // the default realm that a node's file has overridden
}

const maxIncludeDepth = 5

// readRealms reads the given file, or else those in KRB5_CONFIG, or else the usual one, if it exists.
func readRealms(file string) (*realms, error) {
	r := &realms{kdcs: map[string][]string{}, domains: map[string]string{}}
	named := cmp.Or(file, os.Getenv("KRB5_CONFIG"))
	for _, name := range filepath.SplitList(cmp.Or(named, "/etc/krb5.conf")) {
		if _, err := os.Stat(name); named == "" && errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err := r.read(name, 0); err != nil {
			return nil, fmt.Errorf("read krb5.conf: %w", err)
		}
	}
	return r, nil
}

func (r *realms) read(file string, depth int) error {
	if depth > maxIncludeDepth {
		return fmt.Errorf("%s is included through more than %d files", file, maxIncludeDepth)
	}
	text, err := textfile.Read(file, textfile.DecodeLatin1)
	var path []string // the section, and the open groups
	for line := range strings.FieldsFuncSeq(text, func(c rune) bool { return c == '\n' || c == '\r' }) {
		words := strings.Fields(strings.Replace(line, "=", " = ", 1))
		switch {
		case len(words) == 0 || strings.ContainsAny(words[0][:1], "#;"):
		case len(words) == 2 && strings.HasPrefix(words[0], "include"):
			err = cmp.Or(err, r.include(words[0], words[1], depth+1))
		case words[0][0] == '[':
			path = []string{strings.Trim(words[0], "[]*")}
		case words[0][0] == '}' && len(path) > 1:
			path = path[:len(path)-1]
		case len(words) < 2 || len(path) == 0:
		case len(words) == 2 || words[2] == "{":
			path = append(path, words[0])
		default:
			r.set(path, words[0], strings.Trim(words[2], `"`))
		}
	}
	return err
}

func (r *realms) include(directive, name string, depth int) error {
	if directive == "include" {
		return r.read(name, depth)
	}
	entries, err := os.ReadDir(name)
	for _, e := range entries {
		if isUsed := strings.HasSuffix(e.Name(), ".conf") || !strings.ContainsAny(e.Name(), ".~"); isUsed && !e.IsDir() {
			err = cmp.Or(err, r.read(filepath.Join(name, e.Name()), depth))
		}
	}
	if errors.Is(err, fs.ErrNotExist) { // a container often has only the main file
		return nil
	}
	return err
}

func (r *realms) set(path []string, key, value string) {
	switch section := path[0]; {
	case section == "libdefaults" && key == "default_realm":
		r.standard = cmp.Or(r.standard, value)
	case section == "libdefaults" && key == "dns_lookup_kdc":
		r.noDNS = slices.Contains([]string{"false", "no", "off", "0"}, strings.ToLower(value))
	case section == "libdefaults" && key == "default_ccache_name":
		r.cache = cmp.Or(r.cache, value)
	case section == "domain_realm":
		r.domains[strings.ToLower(key)] = cmp.Or(r.domains[strings.ToLower(key)], value)
	case section == "realms" && len(path) == 2 && key == "kdc":
		if _, _, err := net.SplitHostPort(value); err != nil {
			value += ":88"
		}
		r.kdcs[path[1]] = append(r.kdcs[path[1]], strings.TrimPrefix(value, "tcp/"))
	}
}

// DefaultRealm returns the one in krb5.conf, or "". An empty file stands for the usual one.
func DefaultRealm(file string) (string, error) {
	r, err := readRealms(file)
	if err != nil {
		return "", err
	}
	return r.standard, nil
}

// clientRealms reads the machine's files, and lets a node's own file, if any, override them.
func clientRealms(nodeFile string) (*realms, error) {
	machine, machineErr := readRealms("")
	if nodeFile == "" {
		return machine, machineErr
	}
	node, err := readRealms(nodeFile)
	if machineErr != nil {
		return node, err
	}
	if err != nil {
		return nil, err
	}
	maps.Copy(machine.kdcs, node.kdcs)
	maps.Copy(machine.domains, node.domains)
	node.kdcs, node.domains, node.machineStandard = machine.kdcs, machine.domains, machine.standard
	node.noDNS = node.noDNS || machine.noDNS
	return node, nil
}

// ofHost returns a host's realm, or "". Like MIT's library, it tries a.b.c, .b.c, b.c, .c and c.
func (r *realms) ofHost(host string) string {
	for host != "" {
		_, domain, _ := strings.Cut(host, ".")
		if realm := cmp.Or(r.domains[host], r.domains["."+domain]); realm != "" {
			return realm
		}
		host = domain
	}
	return ""
}
