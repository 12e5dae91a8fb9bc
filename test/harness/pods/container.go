package pods

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// imageEnv is the variables that the Dockerfile sets.
var imageEnv = []string{"PATH=/usr/bin", "GREGOR_DATA_DIR=/data", "GREGOR_LISTENERS=0.0.0.0:9092", "GREGOR_HTTP=0.0.0.0:9464",
	"GREGOR_KAFKA_ENV=true"}

// enterContainer is a shell script. Its arguments are the root directory, the host name, pairs of a source and a mount
// point, "--", and the arguments of env. Each program replaces the one before it, so signals reach the node itself.
const enterContainer = `root=$0; hostname "$1"; shift
while [ "$1" != -- ]; do mount --rbind "$1" "$root$2"; shift 2; done
shift; exec env -i "$@"`

func (p *Pod) spec() podSpec {
	if p.job != nil {
		return *p.job
	}
	return p.release.chart.statefulSet().Spec.Template.Spec
}

func (p *Pod) container() container { return p.spec().Containers[0] }

// Command returns a command that runs gregor in the pod, as kubectl exec does. The pod must have been started.
func (p *Pod) Command(arguments ...string) *exec.Cmd {
	line := append(p.Host.Enter(), "unshare", "--mount", "--uts", "sh", "-ec", enterContainer, p.root, p.Name,
		p.Binary, "/usr/bin/gregor", p.Volume, "/data")
	for _, dir := range p.sharedDirectories() {
		line = append(line, dir, dir)
	}
	unshare, _ := exec.LookPath("unshare") // without it, the command fails earlier
	line = slices.Concat(line, []string{"--"}, imageEnv, p.variables(), p.Env,
		[]string{unshare, "--root", p.root, "--wd", "/tmp", "/usr/bin/gregor"}, arguments)
	return exec.Command(line[0], line[1:]...)
}

func (p *Pod) sharedDirectories() []string { return append([]string{"/proc", "/dev"}, p.Mounts...) }

// variables returns the chart's variables, with the values of the pod's fields.
func (p *Pod) variables() (env []string) {
	fields := map[string]string{"metadata.name": p.Name, "metadata.namespace": namespace, "status.podIP": p.Host.Address().String()}
	for name, value := range p.Labels {
		fields["metadata.labels['"+name+"']"] = value
	}
	for _, variable := range p.container().Env {
		env = append(env, variable.Name+"="+variable.Value+fields[variable.ValueFrom.FieldRef.Path])
	}
	return env
}

// arguments returns the node's arguments. As the kubelet does, it expands $(NAME) in those of the chart.
func (p *Pod) arguments() (arguments []string) {
	var replacements []string
	for _, variable := range p.variables() {
		name, value, _ := strings.Cut(variable, "=")
		replacements = append(replacements, "$("+name+")", value)
	}
	for _, argument := range p.container().Args {
		arguments = append(arguments, strings.NewReplacer(replacements...).Replace(argument))
	}
	return append(arguments, p.Flags...)
}

// writeRoot fills the pod's root directory with what the image and the kubelet supply.
func (p *Pod) writeRoot() (err error) {
	files := map[string]string{
		"usr/bin/gregor":  "", // a mount point
		"etc/resolv.conf": p.release.resolverConfig(),
		"etc/hosts":       fmt.Sprintf("127.0.0.1 localhost\n%v %s %s\n", p.Host.Address(), p.DNSName, p.Name),
	}
	secrets := map[string]map[string]string{} // by volume
	for _, volume := range p.spec().Volumes {
		secrets[volume.Name] = map[string]string{}
		maps.Copy(secrets[volume.Name], p.release.secrets[volume.Secret.Name])
		for _, source := range volume.Projected.Sources {
			for _, item := range source.Secret.Items {
				secrets[volume.Name][item.Path] = p.release.secrets[source.Secret.Name][item.Key]
			}
		}
	}
	directories := p.sharedDirectories()
	for _, mount := range p.container().Mounts {
		directories = append(directories, mount.Path)
		for key, text := range secrets[mount.Name] {
			files[filepath.Join(mount.Path, key)] = text
		}
	}
	for _, dir := range directories {
		err = errors.Join(err, os.MkdirAll(filepath.Join(p.root, dir), 0o700))
	}
	return errors.Join(err, writeFiles(p.root, files))
}
