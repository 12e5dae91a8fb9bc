package main

import (
	"bytes"
	"compress/gzip"
	"debug/buildinfo"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"text/template"
)

func (r *release) baseName(t target) string {
	return fmt.Sprintf("gregor-%s-%s-%s", r.version, t.os, t.arch)
}

// archive writes the tar.gz file for a platform.
func (r *release) archive(t target) error {
	names := []string{"LICENSE", "README.md", "CHANGELOG.md"}
	if t.os == "linux" {
		names = append(names, "packaging/gregor.service")
	}
	files, err := readFiles(names...)
	if err != nil {
		return err
	}
	files = append(files, file{name: "gregor", mode: 0o755, data: t.binary}, text("sbom.cdx.json", t.sbom),
		text(noticesFile, t.notices))
	for _, page := range r.manual {
		files = append(files, text("man/"+page.name, page.data))
	}
	for _, shell := range slices.Sorted(maps.Keys(r.shells)) {
		files = append(files, text("completions/gregor."+shell, r.shells[shell]))
	}
	return r.write(r.baseName(t)+".tar.gz", compress(r.tar(r.baseName(t)+"/", files), gzip.DefaultCompression))
}

// noticesFile contains the licences of the libraries in a binary. Most of them must be distributed with the binary.
const noticesFile = "third-party.txt"

// notices returns the contents of noticesFile. The binary was built in the module at moduleDir.
func notices(binary []byte, moduleDir string) ([]byte, error) {
	info, err := buildinfo.Read(bytes.NewReader(binary))
	if err != nil {
		return nil, err
	}
	arguments := []string{"list", "-C", moduleDir, "-m", "-f", "{{.Path}} {{.Dir}}"}
	for _, module := range info.Deps {
		arguments = append(arguments, module.Path)
	}
	modules, err := exec.Command("go", arguments...).Output()
	root, err2 := exec.Command("go", "env", "GOROOT").Output()
	if err = errors.Join(err, err2); err != nil {
		return nil, fmt.Errorf("find the sources of the libraries: %w", err)
	}
	var all []byte
	isNotice := regexp.MustCompile(`(?i)^(licen[cs]e|copying|notice|patents)([-._][a-z0-9-]{3,}|\.md|\.txt)*$`).MatchString
	for line := range strings.Lines("Go " + string(root) + string(modules)) {
		name, dir, _ := strings.Cut(strings.TrimSpace(line), " ")
		entries, err := os.ReadDir(dir)
		if err != nil {
			return nil, fmt.Errorf("read the licence of %s: %w", name, err)
		}
		for _, e := range entries {
			if !e.IsDir() && isNotice(e.Name()) {
				text, err := os.ReadFile(filepath.Join(dir, e.Name()))
				if err != nil {
					return nil, err
				}
				all = fmt.Appendf(all, "== %s: %s ==\n\n%s\n", name, e.Name(), text)
			}
		}
	}
	return all, nil
}

// sbom lists the modules in a binary, in CycloneDX format.
func (r *release) sbom(binary []byte) ([]byte, error) {
	info, err := buildinfo.Read(bytes.NewReader(binary))
	if err != nil {
		return nil, err
	}
	component := func(kind, name, version string) object {
		return object{"type": kind, "name": name, "version": version,
			"purl": "pkg:golang/" + name + "@" + strings.ReplaceAll(version, "+", "%2B")}
	}
	components := []object{component("library", "stdlib", strings.TrimPrefix(info.GoVersion, "go"))}
	for _, module := range info.Deps {
		if module.Replace != nil {
			module = module.Replace
		}
		components = append(components, component("library", module.Path, module.Version))
	}
	return json.MarshalIndent(object{"bomFormat": "CycloneDX", "specVersion": "1.5", "version": 1,
		"metadata":   object{"component": component("application", info.Main.Path, "v"+r.version)},
		"components": components}, "", " ")
}

// chart writes the Helm chart, with the release's version, the dashboard and the alert rules.
func (r *release) chart() error {
	files, err := readTree("packaging/helm/gregor")
	if err != nil {
		return err
	}
	for i, f := range files {
		if f.name == "Chart.yaml" {
			files[i].data = bytes.ReplaceAll(f.data, []byte("ersion: "+r.source+"\n"), []byte("ersion: "+r.version+"\n"))
		}
	}
	monitoring, err := readFiles("packaging/monitoring/alerts.yml", "packaging/monitoring/dashboard.json")
	if err != nil {
		return err
	}
	archive := r.tar("gregor/", append(files, monitoring...))
	return r.write("gregor-chart-"+r.version+".tgz", compress(archive, gzip.DefaultCompression))
}

// compose copies the compose files.
func (r *release) compose() error {
	files, err := readTree("packaging/compose")
	for _, f := range files {
		err = errors.Join(err, r.write(f.name, f.data))
	}
	return err
}

// formula writes the Homebrew formula. The caller must write the archives first.
func (r *release) formula(targets []target) error {
	formula, err := template.ParseFiles("packaging/gregor.rb.tmpl")
	if err != nil {
		return err
	}
	homebrew := map[string]string{"darwin": "macos", "linux": "linux", "amd64": "intel", "arm64": "arm"}
	systems := map[string][]object{}
	for _, t := range targets {
		name, system := r.baseName(t)+".tar.gz", homebrew[t.os]
		systems[system] = append(systems[system],
			object{"CPU": homebrew[t.arch], "URL": r.url + "/" + name, "SHA256": r.sums[name]})
	}
	var b bytes.Buffer
	if err := formula.Execute(&b, object{"Version": r.version, "Systems": systems}); err != nil {
		return err
	}
	return r.write("gregor.rb", b.Bytes())
}
