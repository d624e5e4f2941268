package ledger

import (
	"strconv"
	"testing"
	"time"
)

func TestNumberOfClusterUpdateTimestampsPerClientIsLimited(t *testing.T) {
	var a Acks
	at := time.Unix(1_000, 0)
	for i := range 10 * maxClusterUpdates {
		at = at.Add(time.Second)
		a.RecordClusterUpdates([]string{strconv.Itoa(i)}, at)
		if since := a.clusterUpdatedAt(strconv.Itoa(i), time.Time{}); !since.Equal(at) {
			t.Fatalf("the cluster of service %d was updated at %v, want %v", i, since, at)
		}
	}
	if n := len(a.clusterUpdates.byService); n > maxClusterUpdates {
		t.Errorf("%d services are remembered, want %d at most", n, maxClusterUpdates)
	}
	if since := a.clusterUpdatedAt("0", time.Time{}); since.Before(time.Unix(1_001, 0)) {
		t.Errorf("the first cluster's update time is %v, want no earlier than its real update", since)
	}
}
