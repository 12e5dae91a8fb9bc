package main

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/gregorhq/gregor/test/bench/payload"
)

// poolFileBytes is more than librdkafka queues, so partitions that lag do not bring equal values together. It also leaves each of
// eight Java producers a share of 16 MiB.
const poolFileBytes = 128 << 20

func randomValues(size int) payload.Spec { return payload.Spec{Size: size} }

func (b builder) values(size int) payload.Spec { return payload.Spec{Size: size, JSON: b.json} }

// withJSON returns a builder whose producers send JSON instead of random bytes.
func (b builder) withJSON() builder {
	b.json = true
	return b
}

// labelled adds the kind of the values to a workload's name and descriptions.
func (b builder) labelled(w workload) workload {
	if !b.json {
		w.title += ", random bytes"
		return w
	}
	w.name += "-json"
	w.title += ", JSON"
	w.what += " The values are JSON, which gzip shrinks about four times."
	return w
}

// words formats the arguments of a load generator. A payload.Spec becomes two: the size of a value, and a file of such values.
func (c config) words(args []any) (words []string, _ error) {
	for _, arg := range args {
		spec, isSpec := arg.(payload.Spec)
		if !isSpec {
			words = append(words, fmt.Sprint(arg))
			continue
		}
		file, err := c.poolFile(spec)
		if err != nil {
			return nil, err
		}
		words = append(words, fmt.Sprint(spec.Size), file)
	}
	return words, nil
}

// writingPool keeps loads that start together from reading half a file.
var writingPool sync.Mutex

// poolFile returns a file of values, and writes it on its first use.
func (c config) poolFile(spec payload.Spec) (string, error) {
	writingPool.Lock()
	defer writingPool.Unlock()
	file := filepath.Join(c.scratch, "values-random") // serves each size
	if spec.JSON {
		file = filepath.Join(c.scratch, fmt.Sprint("values-json-", spec.Size))
	}
	if info, err := os.Stat(file); err == nil && info.Size() >= poolFileBytes {
		return file, nil
	}
	return file, os.WriteFile(file, spec.Generate(poolFileBytes), 0o644)
}
