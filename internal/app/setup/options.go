// Package setup turns flags, variables, files and the environment blocks of Kafka's images into the settings of a node,
// and reads its listeners and directories from them. It starts nothing.
package setup

import (
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

// Options are the settings of a process. If several fields set the same key, the order of precedence is Set, then the
// fields for individual keys (such as DataDir), then Environ, then File.
type Options struct {
	DataDir   string
	LogDirs   []string // further entries of log.dirs
	Listen    []string // HOST:PORT or NAME://HOST:PORT
	Advertise []string // HOST:PORT for all listeners, or NAME://HOST:PORT
	NodeID    int      // -1 if not set
	Join      []string // HOST:PORT of nodes in the cluster to join
	Secure    bool     // make a new cluster secure
	Insecure  bool     // let clients on other machines use a new cluster without a login
	Bucket    string   // a URL
	BucketKey string   // a file
	File      string   // a Kafka server.properties
	Set       []string // key=value
	Environ   []string // as from os.Environ; GREGOR_SET has key=value pairs
	Flags     []string // flags that environment variables can set, for "did you mean" hints

	KafkaEnv          bool   // KAFKA_ variables in Environ set keys too, and take precedence over GREGOR_ variables
	ChoseDataDir      bool   // a flag has set DataDir, rather than the variable that the image has
	Create            bool   // as in host.Config
	ClusterSize       int    // as in host.Config
	ClusterName       string // as in host.Config
	AdminPasswordFile string // as in host.Config

	CertificateNames []string // as in host.Config
	DefaultRack      string   // broker.rack, unless anything else sets that

	root string // for tests: the directory in which KafkaEnv looks for the files of Kafka's images; "" for /
}

// serviceVariable matches the variables that Kubernetes and Docker set in containers for a service whose name is gregor
// or starts with "gregor-".
var serviceVariable = regexp.MustCompile(`^GREGOR(_[A-Z0-9]+)*?_(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT(_\d+_(TCP|UDP)(_(PROTO|PORT|ADDR))?)?|NAME|ENV_\w+)$`)

// setVariable is the environment variable for the --set flag. As with all variables, flags take precedence over it.
const setVariable = "GREGOR_SET"

// Resolve merges and validates all settings. It also returns a notice for each setting that has no effect. If some settings
// are invalid, it returns the others with the error.
func (o Options) Resolve() (static config.Static, notices []string, err error) {
	static = config.Static{}
	from := map[string]string{} // where each key was set, for error messages
	if o.File != "" {
		if static, err = textfile.Read(o.File, config.ParseProperties); err != nil {
			return nil, nil, fmt.Errorf("read configuration: %w", err)
		}
		for key := range static { // any order
			from[key] = o.File + ": "
		}
	}
	set := func(pair, source string) error {
		key, value, ok := strings.Cut(pair, "=")
		if !ok {
			return fmt.Errorf("invalid %s %q: use key=value", source, pair)
		}
		key = strings.TrimSpace(key)
		static[key], from[key] = value, source+" "+pair+": "
		return nil
	}
	for _, variable := range o.Environ {
		name, value, _ := strings.Cut(variable, "=")
		key, ours := config.EnvironmentKey(name)
		if !ours || name == setVariable {
			continue
		}
		switch {
		case config.BrokerKey(key) != nil || strings.HasPrefix(key, providersPrefix):
			static[key], from[key] = value, name+": "
		case !serviceVariable.MatchString(name):
			notice := "ignoring unknown variable " + name
			var names []string
			for _, flag := range o.Flags {
				names = append(names, strings.ReplaceAll(flag, "-", "."))
			}
			for _, k := range config.BrokerKeys() {
				names = append(names, k.Name)
			}
			if near := config.Nearest(key, names); near != "" {
				notice += ": did you mean GREGOR_" + strings.ToUpper(strings.ReplaceAll(near, ".", "_")) + "?"
			}
			notices = append(notices, notice)
		}
	}
	var block *imageBlock
	if o.KafkaEnv {
		if block, err = o.imageBlock(static); err != nil {
			return nil, nil, err
		}
		maps.Copy(static, block.settings)
		maps.Copy(from, block.sources)
		dirs, set := block.settings["log.dirs"]
		if filepath.Base(o.DataDir) == volumeDir && strings.Contains(dirs, filepath.Dir(o.DataDir)) {
			notices = append(notices, block.sources["log.dirs"]+"all data is in "+o.DataDir+", so keep this value of log.dirs")
		} else if set && o.DataDir != "" {
			notices = append(notices, "ignoring "+block.sources["log.dirs"]+"the data is in "+o.DataDir)
		}
	}
	for _, variable := range o.Environ {
		if pairs, ok := strings.CutPrefix(variable, setVariable+"="); ok && pairs != "" {
			for pair := range strings.SplitSeq(pairs, ",") {
				if err := set(pair, setVariable); err != nil {
					return nil, nil, err
				}
			}
		}
	}
	override := func(key, value string) {
		static[key] = value
		delete(from, key) // the file or variable that also sets the key is not the source of this value
	}
	if o.DataDir != "" {
		override("log.dirs", o.DataDir)
	}
	if len(o.Listen) > 0 {
		override("listeners", strings.Join(o.Listen, ","))
	}
	if len(o.Advertise) > 0 {
		override("advertised.listeners", addUpPorts(strings.Join(o.Advertise, ",")))
	}
	if o.NodeID >= 0 {
		override("node.id", strconv.Itoa(o.NodeID))
	}
	if o.Bucket != "" {
		override("bucket.url", o.Bucket)
	}
	if o.BucketKey != "" {
		override("bucket.key.file", o.BucketKey)
	}
	if len(o.Join) > 0 {
		override("join", strings.Join(o.Join, ","))
	}
	for _, pair := range o.Set {
		if err := set(pair, "--set"); err != nil {
			return nil, nil, err
		}
	}
	if static["broker.rack"] == "" && o.DefaultRack != "" {
		override("broker.rack", o.DefaultRack)
	}
	if err := addLogDirs(static, o.LogDirs); err != nil {
		return nil, nil, err
	}
	static, more, err := checked(static, from)
	if notices = append(notices, more...); err != nil {
		return static, notices, err
	}
	if id := (config.Layers{Static: static.Layer()}).Int("node.id"); id < 0 {
		return nil, nil, fmt.Errorf("%sinvalid node id %d: use a number from 0, or leave the setting out", from["broker.id"], id)
	}
	if block == nil {
		return static, notices, nil
	}
	more, err = block.finish(static, from, o.Secure)
	return static, append(notices, more...), err
}

var portSum = regexp.MustCompile(`:(\d{1,5})\+(\d{1,5})\b`)

// addUpPorts replaces each port of the form BASE+N by the sum. The pods of a StatefulSet have the same arguments, in which
// Kubernetes can insert a pod's number, but cannot calculate.
func addUpPorts(addresses string) string {
	return portSum.ReplaceAllStringFunc(addresses, func(sum string) string {
		terms := portSum.FindStringSubmatch(sum)
		base, _ := strconv.Atoi(terms[1])
		offset, _ := strconv.Atoi(terms[2])
		return ":" + strconv.Itoa(base+offset)
	})
}

// ImageAsksForSecurity reports whether the environment block of a Kafka image has a listener with TLS or logins.
func (o Options) ImageAsksForSecurity() bool {
	if !o.KafkaEnv {
		return false
	}
	block, err := readImageBlock(o.Environ, o.root, "", wholeBlock)
	return err != nil || block.listens(Protects)
}
