package connecttest

import (
	"cmp"
	"regexp"

	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
)

// Problems returns an entry for each state that a task of the connector at a URL has: an error, the latest critical problem, or "".
func Problems(url string) map[string]string {
	var status struct {
		Tasks []struct {
			State, Trace string
			Critical     []string
		}
	}
	if err := workertest.Call("GET", url+"/status", nil, &status); err != nil {
		return map[string]string{"UNKNOWN": err.Error()}
	}
	problems := map[string]string{}
	for _, task := range status.Tasks {
		problems[task.State] = cmp.Or(problems[task.State], task.Trace)
		for _, text := range task.Critical {
			problems[task.State] = text
		}
	}
	return problems
}

// Settings returns the settings that a remedy has in the form 'OPTION=VALUE'.
func Settings(remedy string) map[string]string {
	settings := map[string]string{}
	for _, match := range regexp.MustCompile(`'([\w.]+)=([^']*)'`).FindAllStringSubmatch(remedy, -1) {
		settings[match[1]] = match[2]
	}
	return settings
}
