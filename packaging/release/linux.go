package main

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/goreleaser/nfpm/v2"
	_ "github.com/goreleaser/nfpm/v2/apk" // each of these registers a format
	_ "github.com/goreleaser/nfpm/v2/deb"
	"github.com/goreleaser/nfpm/v2/files"
	_ "github.com/goreleaser/nfpm/v2/rpm"
)

const (
	homepage    = "https://github.com/gregorhq/gregor"
	maintainer  = "The Gregor authors <gregorhq@users.noreply.github.com>"
	description = `Apache Kafka in one binary
Gregor is a message broker that works with existing Kafka clients and tools.
The same program is its command line, web console, schema registry and
connector runtime.`
	// linuxDir holds the files that only these packages use.
	linuxDir = "packaging/linux/"
)

// linuxPackages writes the deb, the rpm and the apk for a platform.
func (r *release) linuxPackages(t target) error {
	dir, err := os.MkdirTemp("", "gregor-package") // nfpm reads all contents from files
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	for _, format := range []string{"deb", "rpm", "apk"} {
		info := r.describe(t, format)
		for i, f := range r.generated(t, format) {
			source := filepath.Join(dir, format+strconv.Itoa(i))
			if err := os.WriteFile(source, f.data, 0o600); err != nil {
				return err
			}
			info.Contents = append(info.Contents, r.content(source, f.name, "", f.mode))
		}
		packager, err := nfpm.Get(format)
		if err != nil {
			return err
		}
		var b bytes.Buffer
		if err := packager.Package(nfpm.WithDefaults(info), &b); err != nil {
			return fmt.Errorf("build the %s: %w", format, err)
		}
		if err := r.write(r.baseName(t)+"."+format, b.Bytes()); err != nil {
			return err
		}
	}
	return nil
}

func (r *release) content(source, destination, kind string, mode int64) *files.Content {
	return &files.Content{Source: source, Destination: destination, Type: kind,
		FileInfo: &files.ContentFileInfo{Mode: fs.FileMode(mode), MTime: r.time}}
}

// describe returns a package's description and scripts, and the files that it takes from the repository.
func (r *release) describe(t target, format string) *nfpm.Info {
	info := &nfpm.Info{Name: "gregor", Platform: t.os, Arch: t.arch, Version: r.version, MTime: r.time, Section: "net",
		Priority: "optional", Maintainer: maintainer, Description: description, Homepage: homepage,
		License: "Apache-2.0"}
	add := func(source, destination, kind string) {
		mode := int64(0o644)
		if strings.HasPrefix(destination, "/etc/") {
			mode = 0o600 // the file may contain an invitation or a password, and only systemd reads it
		}
		info.Contents = append(info.Contents, r.content(source, destination, kind, mode))
	}
	switch format {
	case "deb":
		info.Depends, info.Recommends = []string{"passwd"}, []string{"ca-certificates"}
		info.Scripts = nfpm.Scripts{PreInstall: linuxDir + "preinstall", PostInstall: linuxDir + "deb-postinst",
			PreRemove: linuxDir + "deb-prerm", PostRemove: linuxDir + "deb-postrm"}
		add("packaging/gregor.service", "/lib/systemd/system/gregor.service", "")
		add(linuxDir+"default", "/etc/default/gregor", files.TypeConfig)
		add(linuxDir+"copyright", "/usr/share/doc/gregor/copyright", "")
		add(linuxDir+"lintian-overrides", "/usr/share/lintian/overrides/gregor", "")
	case "rpm":
		info.Depends, info.RPM.BuildHost = []string{"/usr/sbin/useradd"}, "localhost"
		info.Scripts = nfpm.Scripts{PreInstall: linuxDir + "preinstall", PostInstall: linuxDir + "rpm-post",
			PreRemove: linuxDir + "rpm-preun"}
		add("packaging/gregor.service", "/usr/lib/systemd/system/gregor.service", "")
		add(linuxDir+"default", "/etc/default/gregor", files.TypeConfigNoReplace)
		add("LICENSE", "/usr/share/licenses/gregor/LICENSE", files.TypeRPMLicense)
	case "apk": // Alpine has no systemd, and uses "_" before a suffix in a version number
		if version, prerelease, ok := strings.Cut(r.version, "-"); ok {
			info.Version, info.VersionSchema = version+"_"+strings.ReplaceAll(prerelease, ".", "_"), "none"
		}
		info.Release, info.Description = "0", strings.SplitN(description, "\n", 2)[0]
		add("LICENSE", "/usr/share/licenses/gregor/LICENSE", "")
	}
	return info
}

// generated returns the files of a package that are not in the repository.
func (r *release) generated(t target, format string) []file {
	zsh := "site-functions"
	if format == "deb" {
		zsh = "vendor-completions"
	}
	all := []file{
		{name: "/usr/bin/gregor", mode: 0o755, data: t.binary},
		text("/usr/share/doc/gregor/sbom.cdx.json", t.sbom),
		text("/usr/share/doc/gregor/"+noticesFile, t.notices),
		text("/usr/share/bash-completion/completions/gregor", r.shells["bash"]),
		text("/usr/share/fish/vendor_completions.d/gregor.fish", r.shells["fish"]),
		text("/usr/share/zsh/"+zsh+"/_gregor", r.shells["zsh"]),
	}
	for _, page := range r.manual {
		all = append(all, text("/usr/share/man/man1/"+page.name+".gz", compress(page.data, gzip.BestCompression)))
	}
	if format == "deb" {
		const entry = "gregor (%s) unstable; urgency=medium\n\n  * See %s/blob/main/CHANGELOG.md\n\n -- %s  %s\n"
		log := fmt.Appendf(nil, entry,
			strings.Replace(r.version, "-", "~", 1), homepage, maintainer, r.time.Format(time.RFC1123Z))
		all = append(all, text("/usr/share/doc/gregor/changelog.gz", compress(log, gzip.BestCompression)))
	}
	return all
}
