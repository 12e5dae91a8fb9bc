package wire

import (
	"math/rand/v2"
	"testing"
)

func TestFoldClientID(t *testing.T) {
	for id, want := range map[string]string{
		"":                  "",
		"rdkafka":           "rdkafka",
		"consumer-orders-1": "consumer-orders-*",
		"app-f47ac10b-58cc-4372-a567-0e02b2c3d479-StreamThread-12-producer": "app-*-StreamThread-*-producer",
		"worker_f47ac10b58cc4372a5670e02b2c3d479":                           "worker_*",
		"share-9HrBC1jMQ3KlZw4CssPUeQ-1":                                    "share-*-*",
		"OrderServiceConsumerEU":                                            "OrderServiceConsumerEU",
		"käse\xff*78":                                                       "käse\xff*",
	} { // any order
		if got := FoldClientID(id); got != want {
			t.Errorf("%q folds to %q, want %q", id, got, want)
		}
	}
	parts := []string{"-", "*", "7", "a", "Q", "9HrBC1jMQ3KlZw4CssPUeQ", "ffffffff-ffff-ffff-ffff-ffffffffffff", "ffffffffffffffff"}
	random := rand.New(rand.NewPCG(1, 2))
	for range 10_000 {
		id := ""
		for range 6 {
			id += parts[random.IntN(len(parts))]
		}
		if once := FoldClientID(id); FoldClientID(once) != once {
			t.Fatalf("%q folds to %q, and then to %q", id, once, FoldClientID(once))
		}
	}
}
