package controller

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
)

const fetchers, cleaners = "num.replica.fetchers", "log.cleaner.threads"

// storeAsEarlierVersion stores a broker config without a confirmation.
func (c *cluster) storeAsEarlierVersion(broker, key, value string) {
	c.Edit(func(e *Editor) error {
		e.Add(&metadata.ConfigRecord{Resource: metadata.Resource{Type: metadata.BrokerResource, Name: broker}, Key: key, Value: &value})
		return nil
	}, func(int64, error) {})
	c.settle()
}

func wantApplied(t *testing.T, image *metadata.Image, broker, key, want string) {
	t.Helper()
	if got, _ := image.AppliedConfigs(broker)(key); got != want {
		t.Errorf("%s of broker %q: got %q, want %q", key, broker, got, want)
	}
}

func TestOnceIgnoredConfigIsDormantUntilItIsSetAgain(t *testing.T) {
	for broker, other := range map[string]string{"": "1", "1": ""} {
		c := newCluster(t, 2)
		c.storeAsEarlierVersion(broker, fetchers, "4")
		c.alter(metadata.BrokerResource, other, false, fetchers, set, "4")
		c.alter(metadata.BrokerResource, broker, false, cleaners, set, "2")
		c.alter(metadata.BrokerResource, broker, true, fetchers, set, "4")
		wantApplied(t, c.image(), broker, fetchers, "")
		wantApplied(t, c.image(), broker, cleaners, "2")

		c.alter(metadata.BrokerResource, broker, false, fetchers, set, "4")
		wantApplied(t, c.image(), broker, fetchers, "4")

		c.storeAsEarlierVersion(broker, fetchers, "5")
		wantApplied(t, c.image(), broker, fetchers, "")

		c.alter(metadata.BrokerResource, broker, false, fetchers, remove, nil)
		c.storeAsEarlierVersion(broker, fetchers, "4")
		wantApplied(t, c.image(), broker, fetchers, "")
	}
}

func TestDormantCleanerThreadsStillTurnCompactionOnAndOff(t *testing.T) {
	c := newCluster(t, 1)
	for stored, want := range map[string]string{"0": "0", " 00": "0", "1": "1", "8": "1"} {
		c.storeAsEarlierVersion("", cleaners, stored)
		wantApplied(t, c.image(), "", cleaners, want)
	}
}

func TestAlterConfigsDoesNotConfirmWhatItOnlyKeeps(t *testing.T) {
	c := newCluster(t, 1)
	replace := func(configs map[string]string) {
		r := kmsg.AlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeBroker}
		for _, key := range slices.Sorted(maps.Keys(configs)) {
			r.Configs = append(r.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: key, Value: new(configs[key])})
		}
		c.AlterConfigs(&kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{r}}, func(*kmsg.AlterConfigsResponse) {})
		c.settle()
	}
	c.storeAsEarlierVersion("", fetchers, "4")
	replace(map[string]string{fetchers: "4", cleaners: "2"})
	wantApplied(t, c.image(), "", fetchers, "")
	wantApplied(t, c.image(), "", cleaners, "2")

	replace(map[string]string{fetchers: "4", cleaners: "2"})
	wantApplied(t, c.image(), "", fetchers, "4")

	replace(nil)
	if left := c.configs(metadata.ConfirmedResource, ""); left != "" {
		t.Errorf("confirmations outlast their configs: %s", left)
	}
}

func TestRestoreKeepsConfigsDormantOrConfirmed(t *testing.T) {
	c := newCluster(t, 2)
	c.storeAsEarlierVersion("", fetchers, "4")
	c.alter(metadata.BrokerResource, "", false, cleaners, set, "2")
	c.alter(metadata.BrokerResource, "1", false, cleaners, set, "3")
	restored := RestoredImage(c.image(), "restored", 1, time.Unix(0, 0), nil, 0)
	wantApplied(t, restored, "", fetchers, "")
	wantApplied(t, restored, "", cleaners, "2")
	if restored.Configs(metadata.ConfirmedResource, "1").Len() > 0 {
		t.Error("the restore has kept the confirmations of a node")
	}
}
