// Release turns built binaries into packages, archives, container images, a Helm chart and a Homebrew formula. "make
// packages" runs it. It is a separate module, so that its libraries stay out of Gregor's go.mod.
//
// The same binaries, version and time always give the same files.
package main

import (
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"log"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// release holds what all packages share.
type release struct {
	version string // a semantic version, without "v"
	source  string // the version in the source, of which version may be a prerelease
	time    time.Time
	url     string            // where the archives will be published
	manual  []file            // man pages
	shells  map[string][]byte // completions, by shell
	sums    map[string]string // SHA-256 of the files that were written, by name
}

// target is the binary for one platform.
type target struct {
	os, arch              string
	binary, sbom, notices []byte
}

// output is the directory for the results. Like all paths here, it is relative to the repository's root.
const output = "dist/packages"

func main() {
	log.SetFlags(0)
	root := flag.String("root", ".", "the repository")
	described := flag.String("version", "", "the output of git describe")
	source := flag.String("source-version", "", "the version in the Helm chart")
	seconds := flag.Int64("time", 0, "the time of the commit, in Unix seconds")
	url := flag.String("url", "https://github.com/gregorhq/gregor/releases/download", "where releases are published")
	flag.Parse()
	if flag.NArg() == 0 || *seconds <= 0 || *source == "" {
		log.Fatal(`missing -time, -source-version or platforms: run "make packages"`)
	}
	r := &release{source: *source, time: time.Unix(*seconds, 0).UTC(), sums: map[string]string{}}
	r.version = packageVersion(*described, r.source, r.time)
	r.url = *url + "/v" + r.version
	if err := os.Chdir(*root); err != nil {
		log.Fatal(err)
	}
	if err := r.build(flag.Args()); err != nil {
		log.Fatal(err)
	}
}

// packageVersion turns the output of git describe into a version that all package managers accept. A commit without a
// tag becomes a prerelease of the next version, and later commits sort higher.
func packageVersion(described, source string, commit time.Time) string {
	m := regexp.MustCompile(`^v?(\d+\.\d+)\.(\d+)(-(?:alpha|beta|rc)\d+)?(-.+)?$`).FindStringSubmatch(described)
	suffix := "git" + commit.Format("20060102150405")
	switch {
	case m == nil:
		return source + "-alpha0." + suffix
	case m[4] == "":
		return m[1] + "." + m[2] + m[3]
	case m[3] != "":
		return m[1] + "." + m[2] + m[3] + "." + suffix
	}
	patch, _ := strconv.Atoi(m[2])
	return fmt.Sprintf("%s.%d-alpha0.%s", m[1], patch+1, suffix)
}

func (r *release) build(platforms []string) error {
	if err := errors.Join(os.RemoveAll(output), os.MkdirAll(output, 0o755), r.generate()); err != nil {
		return err
	}
	var all, linux []target
	for _, platform := range platforms {
		t, err := r.load(platform)
		if err != nil {
			return err
		}
		if all = append(all, t); t.os == "linux" {
			linux = append(linux, t)
			err = r.linuxPackages(t)
		}
		if err := errors.Join(err, r.archive(t)); err != nil {
			return err
		}
	}
	for _, one := range []image{r.mainImage(), r.testcontainersImage()} {
		if err := r.writeImage(one, linux); err != nil {
			return err
		}
	}
	if err := errors.Join(r.chart(), r.compose(), r.formula(all)); err != nil {
		return err
	}
	var sums []byte
	for _, name := range slices.Sorted(maps.Keys(r.sums)) {
		sums = fmt.Appendf(sums, "%s  %s\n", r.sums[name], name)
	}
	return r.write("SHA256SUMS", sums)
}

// load reads the binary that "make cross" has built for a platform, such as linux/amd64.
func (r *release) load(platform string) (t target, err error) {
	t.os, t.arch, _ = strings.Cut(platform, "/")
	if t.os != "linux" && t.os != "darwin" || t.arch != "amd64" && t.arch != "arm64" {
		return t, fmt.Errorf("unknown platform %q: use linux or darwin, and amd64 or arm64", platform)
	}
	if t.binary, err = os.ReadFile("dist/gregor-" + t.os + "-" + t.arch); err == nil {
		t.sbom, err = r.sbom(t.binary)
	}
	if err == nil {
		t.notices, err = notices(t.binary, ".")
	}
	return t, err
}

// generate runs this machine's gregor binary to get the man pages and the completions.
func (r *release) generate() error {
	dir, err := os.MkdirTemp("", "gregor-man")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if out, err := exec.Command("bin/gregor", "generate", "man", dir).CombinedOutput(); err != nil {
		return fmt.Errorf("generate the man pages: %w: %s", err, out)
	}
	if r.manual, err = readTree(dir); err != nil {
		return err
	}
	r.shells = map[string][]byte{}
	for _, shell := range []string{"bash", "fish", "zsh"} {
		if r.shells[shell], err = exec.Command("bin/gregor", "completion", shell).Output(); err != nil {
			return fmt.Errorf("generate the completions for %s: %w", shell, err)
		}
	}
	return nil
}

// write writes a file to the output directory, and records its checksum.
func (r *release) write(name string, data []byte) error {
	r.sums[name] = fmt.Sprintf("%x", sha256.Sum256(data))
	fmt.Printf("%8d kB  %s\n", (len(data)+999)/1000, filepath.Join(output, name))
	return os.WriteFile(filepath.Join(output, name), data, 0o644)
}
