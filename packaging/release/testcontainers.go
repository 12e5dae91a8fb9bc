package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// confluentVersion is a tag of the image for Testcontainers. Several modules take the tag for a version of Confluent's image,
// and refuse KRaft, or anything at all, unless it looks like a recent one.
const confluentVersion = "8.0.0"

// testcontainersImage is the main image with a shell, and with the scripts that the Kafka modules of Testcontainers run.
func (r *release) testcontainersImage() image {
	config := r.imageConfig()
	config["Cmd"] = []string{"/etc/kafka/docker/run"}
	delete(config, "Entrypoint")  // some modules replace only the command
	delete(config, "Healthcheck") // the module for Node.js would wait for its first run
	delete(config, "Volumes")
	return image{name: "gregor-testcontainers", file: "gregor-testcontainers", tag: confluentVersion, config: config,
		layers: func(t target) ([][]byte, error) {
			tools, err := r.toolLayer(t)
			return [][]byte{r.layer(t), tools}, err
		}}
}

func (r *release) toolLayer(t target) ([]byte, error) {
	toolbox, err := buildToolbox(t)
	if err != nil {
		return nil, err
	}
	licences, err := notices(toolbox, ownModule)
	if err != nil {
		return nil, err
	}
	commands, err := runGo(nil, "run", "./toolbox")
	if err != nil {
		return nil, err
	}
	scripts, err := readTree("packaging/testcontainers")
	if err != nil {
		return nil, err
	}
	files := []file{{name: "bin", link: "usr/bin"}}
	for _, name := range []string{"etc/", "etc/confluent/", "etc/confluent/docker/", "etc/kafka/", "etc/kafka/docker/",
		"usr/", "usr/bin/", "usr/sbin/", "usr/share/"} {
		files = append(files, file{name: name, mode: 0o755})
	}
	for _, script := range scripts {
		script.mode, script.owner = 0o755, imageUser // the modules edit them
		files = append(files, script)
	}
	files = append(files, file{name: "usr/bin/toolbox", mode: 0o755, data: toolbox}, text("usr/share/toolbox-"+noticesFile, licences))
	for name := range strings.FieldsSeq(string(commands)) {
		files = append(files, file{name: "usr/bin/" + name, link: "toolbox"})
	}
	return r.tar("", files), nil
}

// ownModule is the directory of this program's module.
const ownModule = "packaging/release"

func buildToolbox(t target) ([]byte, error) {
	dir, err := os.MkdirTemp("", "gregor-toolbox")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	binary := filepath.Join(dir, "toolbox")
	platform := []string{"GOOS=" + t.os, "GOARCH=" + t.arch}
	if _, err := runGo(platform, "build", "-trimpath", "-buildvcs=false", "-ldflags=-s -w", "-o", binary, "./toolbox"); err != nil {
		return nil, err
	}
	return os.ReadFile(binary)
}

// runGo runs the go command in this program's module, and returns its output.
func runGo(env []string, args ...string) ([]byte, error) {
	command := exec.Command("go", args...)
	command.Dir, command.Stderr = ownModule, os.Stderr
	command.Env = append(append(os.Environ(), "CGO_ENABLED=0"), env...)
	out, err := command.Output()
	if err != nil {
		return nil, fmt.Errorf("go %s: %w", strings.Join(args, " "), err)
	}
	return out, nil
}
