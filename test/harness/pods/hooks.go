package pods

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/test/harness"
)

// RunHooks renders the chart with further values, and runs the Jobs for one of Helm's events, such as "pre-upgrade". It
// returns their output. Each Job gets one attempt. The release does not change.
func (r *Release) RunHooks(event string, values ...string) (output string, _ error) {
	rendered, err := render(r.Chart, r.release, slices.Concat(r.values, values))
	if err != nil {
		return "", err
	}
	for _, job := range rendered.all("Job") {
		if !slices.Contains(strings.Split(job.Metadata.Annotations["helm.sh/hook"], ","), event) {
			continue
		}
		log, err := r.runJob(job)
		if output += log; err != nil {
			return output, fmt.Errorf("the Job %s: %w\n%s", job.Metadata.Name, err, log)
		}
	}
	return output, nil
}

func (r *Release) runJob(job object) (log string, _ error) {
	dir := filepath.Join(r.directory(), job.Metadata.Name)
	host, err := r.Network.Add()
	if err != nil {
		return "", err
	}
	defer host.Detach()
	pod := &Pod{Name: job.Metadata.Name, DNSName: job.Metadata.Name, Host: host, Binary: r.binary, Volume: filepath.Join(dir, "volume"),
		LogFile: filepath.Join(dir, "log"), release: r, root: filepath.Join(dir, "root"), job: &job.Spec.Template.Spec}
	for _, path := range []string{pod.Volume, filepath.Join(pod.root, "data"), filepath.Join(pod.root, "tmp")} {
		if err := os.MkdirAll(path, 0o700); err != nil {
			return "", err
		}
	}
	if err := pod.Start(); err != nil {
		return "", err
	}
	err = pod.Process.Wait(3 * harness.Patience)
	return pod.Process.Log(), err
}
