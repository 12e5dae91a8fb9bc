package kerberos

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jcmturner/gokrb5/v8/config"

	"github.com/gregorhq/gregor/internal/base/textfile"
)

// realms is what krb5.conf says about realms. The library's parser follows no include, and refuses the usual file of Red Hat.
type realms struct {
	standard string
	cache    string
	kdcs     map[string][]string
	domains  map[string]string
	noDNS    bool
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

func (r *realms) config() *config.Config {
	c := config.New()
	c.DomainRealm, c.LibDefaults.DefaultRealm, c.LibDefaults.DNSLookupKDC = r.domains, r.standard, !r.noDNS
	c.LibDefaults.DefaultTGSEnctypeIDs = aes
	c.LibDefaults.UDPPreferenceLimit = 2 // TCP first, for large tickets
	for name, kdcs := range r.kdcs {     // any order
		c.Realms = append(c.Realms, config.Realm{Realm: name, KDC: kdcs})
	}
	return c
}
