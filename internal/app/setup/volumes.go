package setup

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Someone who only changes the image in a compose file still mounts the volume where Kafka's image wants it. The engine then gives
// /data a volume without a name, which the next "compose down" leaves behind. So a new node goes to Kafka's volume if that is plainly
// what the user wants. It never moves by itself, and never writes beside files that are not its own.

const (
	imageDataDir = "/data"
	// volumeDir is the data directory within Kafka's volume, which may also hold the image's configuration.
	volumeDir = "gregor"
)

// kafkaVolumes are where the users of Kafka's images mount their data. Gregor's image has these directories, so that a new volume
// belongs to its user.
var kafkaVolumes = []string{"/bitnami/kafka/data", "/bitnami/kafka", "/bitnami", "/var/lib/kafka/data", "/var/lib/kafka", "/kafka",
	"/tmp/kraft-combined-logs", "/tmp/kafka-logs"}

var (
	anonymousVolume = regexp.MustCompile(`/volumes/[0-9a-f]{64}(/_data)?$`)
	namedVolume     = regexp.MustCompile(`/volumes/[^/]+/_data$`)
)

// mounts has the source of each mount that can outlast the container, by its path.
type mounts map[string]string

func readMounts(root string) mounts {
	text, _ := os.ReadFile(filepath.Join(root, "/proc/self/mountinfo")) // without it, there is no container
	all := mounts{}
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) > 4 && fields[4] != "/" && !strings.Contains(line, " - tmpfs ") {
			all[strings.ReplaceAll(fields[4], `\040`, " ")] = fields[3]
		}
	}
	return all
}

// holding returns the mount that has a path, or "".
func (m mounts) holding(path string) string {
	for ; filepath.IsAbs(path) && path != "/"; path = filepath.Dir(path) {
		if m[path] != "" {
			return path
		}
	}
	return ""
}

// forKafka returns the mounted directories that are meant for Kafka's records, the likeliest first.
func (m mounts) forKafka(logDirs []string) (all []string) {
	for _, dir := range logDirs {
		if volume := m.holding(filepath.Clean(dir)); volume != "" && volume != imageDataDir {
			all = append(all, filepath.Clean(dir))
		}
	}
	for _, path := range kafkaVolumes {
		if m[path] != "" && !slices.Contains(all, path) {
			all = append(all, path)
		}
	}
	return all
}

// PlaceData returns the options with the data directory of a node in Gregor's image, and a problem if its records may not outlast
// the container.
func (o Options) PlaceData() (_ Options, problems []wire.HostProblem, _ error) {
	setsDirs := func(pair string) bool { return strings.HasPrefix(pair, "log.dirs=") }
	if !o.KafkaEnv || o.DataDir != imageDataDir || o.ChoseDataDir || slices.ContainsFunc(o.Set, setsDirs) {
		return o, nil, nil
	}
	mounted := readMounts(o.root)
	volumes, hasNode := mounted.forKafka(o.kafkaLogDirs()), o.holdsNode(imageDataDir)
	for _, volume := range volumes {
		dir := o.nodeIn(volume)
		switch {
		case dir != "" && hasNode && o.holdsNode(dir):
			return o, nil, fmt.Errorf("both %s and %s hold a node: mount only one of them, or choose with --data-dir", o.DataDir, dir)
		case dir != "" && !hasNode:
			o.DataDir, hasNode = dir, o.holdsNode(dir)
		}
	}
	if o.DataDir != imageDataDir {
		return o, nil, nil
	}
	isTemporary := mounted[imageDataDir] == "" || anonymousVolume.MatchString(mounted[imageDataDir])
	if isTemporary && !hasNode && len(o.kafkaLogDirs()) == 0 {
		if dir := o.strayNode(mounted); dir != "" {
			return o, nil, fmt.Errorf("%s holds a node: set KAFKA_LOG_DIRS=%s again, or choose with --data-dir", dir, filepath.Dir(dir))
		}
	}
	if len(volumes) == 0 || !isTemporary && namedVolume.MatchString(mounted[imageDataDir]) {
		return o, nil, nil
	}
	why := obstacleIn(filepath.Join(o.root, volumes[0]))
	switch {
	case !isTemporary:
		why = "something else is mounted at " + imageDataDir + "; if you chose that, remove the other mount"
	case hasNode:
		why = cmp.Or(why, "the node began in "+imageDataDir)
	case why == "":
		o.DataDir = filepath.Join(volumes[0], volumeDir)
		return o, nil, nil
	}
	return o, []wire.HostProblem{{
		Kind: "volume_unused", State: "may lose its records", Detail: "when its container is removed",
		Cause: fmt.Sprintf("They are in %s, and not in the volume at %s, because %s.", imageDataDir, volumes[0], why),
		Remedy: `Stop the container, and run "docker cp CONTAINER:/data/. - > data.tar". Mount a new named volume at /data, and run ` +
			`"docker compose down", "docker compose create" and "docker cp -a - CONTAINER:/data < data.tar". ` +
			`Then start it, and keep the file until you have seen your topics.`,
	}}, nil
}

// strayNode returns the directory of a node that an earlier value of log.dirs has placed, or "".
func (o Options) strayNode(mounted mounts) string {
	for _, volume := range slices.Sorted(maps.Keys(mounted)) {
		if top, _, _ := strings.Cut(volume[1:], "/"); top == "proc" || top == "sys" || top == "dev" {
			continue
		}
		for _, depth := range []string{"", "*", "*/*"} {
			dirs, _ := filepath.Glob(filepath.Join(o.root, volume, depth, volumeDir)) // an odd name only finds nothing
			for _, dir := range dirs {
				if formatted, _ := node.Formatted(vfs.OS(false), dir); formatted {
					return strings.TrimPrefix(dir, o.root)
				}
			}
		}
	}
	return ""
}

func (o Options) kafkaLogDirs() []string {
	block, err := readImageBlock(o.Environ, o.root, "", wholeBlock)
	if err != nil { // Resolve reports it
		return nil
	}
	return config.SplitList(cmp.Or(block.settings["log.dirs"], block.settings["log.dir"]))
}

// holdsNode takes a directory that it may not read for one with a node, whose start then says what is wrong.
func (o Options) holdsNode(dir string) bool {
	formatted, err := node.Formatted(vfs.OS(false), filepath.Join(o.root, dir))
	return formatted || errors.Is(err, fs.ErrPermission)
}

// nodeIn returns the directory in a volume in which a node has begun, or "".
func (o Options) nodeIn(volume string) string {
	if formatted, _ := node.Formatted(vfs.OS(false), filepath.Join(o.root, volume)); formatted { // it was once mounted at /data
		return volume
	}
	if dir := filepath.Join(volume, volumeDir); Exists(filepath.Join(o.root, dir)) {
		return dir
	}
	return ""
}

// obstacleIn returns why a new node cannot use a volume, or "".
func obstacleIn(volume string) (why string) {
	_ = filepath.WalkDir(volume, func(_ string, entry fs.DirEntry, err error) error { // the function returns no error
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil || !entry.IsDir() && !strings.HasPrefix(entry.Name(), ".git"):
			why = "that has other files, such as Kafka's logs"
			return fs.SkipAll
		case entry.Name() == "lost+found" || entry.Name() == "config":
			return fs.SkipDir
		}
		return nil
	})
	for !Exists(volume) && volume != filepath.Dir(volume) {
		volume = filepath.Dir(volume)
	}
	const writable = 2
	if why == "" && syscall.Access(volume, writable) != nil {
		return fmt.Sprintf("user %d may not write there", os.Geteuid())
	}
	return why
}
