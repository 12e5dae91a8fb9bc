package pods

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"

	"go.yaml.in/yaml/v3"
)

// object has the fields that this package uses of a StatefulSet, a Job, a Service, a TLSRoute, a Secret and a
// PodDisruptionBudget.
type object struct {
	Kind     string
	Metadata struct {
		Name        string
		Annotations map[string]string
	}
	Data map[string]string
	Spec struct {
		Replicas            int
		ServiceName         string `yaml:"serviceName"`
		PodManagementPolicy string `yaml:"podManagementPolicy"`
		Template            struct{ Spec podSpec }

		PublishNotReadyAddresses bool `yaml:"publishNotReadyAddresses"`
		Selector                 struct {
			Pod string `yaml:"statefulset.kubernetes.io/pod-name"`
		}
		Ports []struct {
			Port       int
			NodePort   int    `yaml:"nodePort"`
			TargetPort string `yaml:"targetPort"`
		}

		Hostnames []string
		Rules     []struct {
			Backends []struct {
				Name string
				Port int
			} `yaml:"backendRefs"`
		}

		MaxUnavailable int `yaml:"maxUnavailable"`
	}
}

type podSpec struct {
	GracePeriodSeconds int `yaml:"terminationGracePeriodSeconds"`
	Containers         []container
	Volumes            []struct {
		Name   string
		Secret struct {
			Name string `yaml:"secretName"`
		}
		Projected struct {
			Sources []struct {
				Secret struct {
					Name  string
					Items []struct{ Key, Path string }
				}
			}
		}
	}
}

type container struct {
	Args []string
	Env  []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef struct {
				Path string `yaml:"fieldPath"`
			} `yaml:"fieldRef"`
		} `yaml:"valueFrom"`
	}
	Ports []struct {
		Name   string
		Number uint16 `yaml:"containerPort"`
	}
	Liveness  probe `yaml:"livenessProbe"`
	Readiness probe `yaml:"readinessProbe"`
	Mounts    []struct {
		Name string
		Path string `yaml:"mountPath"`
	} `yaml:"volumeMounts"`
}

type probe struct {
	Get                 struct{ Path, Port, Scheme string } `yaml:"httpGet"`
	TimeoutSeconds      int                                 `yaml:"timeoutSeconds"`
	InitialDelaySeconds int                                 `yaml:"initialDelaySeconds"`
}

// chart is the objects of a rendered chart.
type chart []object

// all returns the objects of a kind.
func (c chart) all(kind string) (objects []object) {
	for _, o := range c {
		if o.Kind == kind {
			objects = append(objects, o)
		}
	}
	return objects
}

func (c chart) statefulSet() object { return c.all("StatefulSet")[0] }

// render renders the chart at a path, or the repository's if that is empty. Each value is an argument of Helm's --set.
func render(path, release string, values []string) (chart, error) {
	root, err := repositoryRoot()
	if err != nil {
		return nil, err
	}
	helm, err := exec.LookPath("helm")
	if err != nil {
		helm = filepath.Join(root, "test/compat/.cache/integration/helm/bin/helm")
	}
	path = cmp.Or(path, filepath.Join(root, "packaging/helm/gregor"))
	command := exec.Command(helm, "template", release, path, "--namespace", namespace)
	for _, value := range values {
		command.Args = append(command.Args, "--set", value)
	}
	text, err := command.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return nil, fmt.Errorf("render the chart: %s", exit.Stderr)
	}
	if err != nil {
		return nil, fmt.Errorf("%w; install Helm with: SYSTEMS=helm INSTALL_ONLY=1 test/integration", err)
	}
	return parseChart(text)
}

func parseChart(text []byte) (c chart, err error) {
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	for {
		var o object
		err := decoder.Decode(&o)
		if err == io.EOF {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("read the rendered chart: %w", err)
		}
		c = append(c, o)
	}
	if len(c.all("StatefulSet")) != 1 || len(c.statefulSet().Spec.Template.Spec.Containers) != 1 {
		return nil, errors.New("the chart must have one StatefulSet with one container")
	}
	return c, nil
}

// repositoryRoot returns the nearest directory, from the working directory upwards, that has the chart.
func repositoryRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "packaging/helm/gregor")); err == nil {
			return dir, nil
		}
	}
	return "", errors.New("cannot find packaging/helm/gregor: run this in the repository")
}
