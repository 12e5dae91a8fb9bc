package cli

import "testing"

func TestCreateNeedsNoDescribeConfigsToTellThePartitions(t *testing.T) {
	s := startSecureQueries(t)
	producer := s.addUser("shop", "user allow shop --produce orders --right create=unseen")
	for line, want := range map[string]string{"orders": "created topic orders with 1 partition\n", "unseen": "created topic unseen\n"} {
		if got := producer.must("", "topic", "create", line); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
