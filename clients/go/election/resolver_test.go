package election

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"
)

func TestTheLookupThatRemovedAnAddressServesTheNextConnection(t *testing.T) {
	h := &hostName{name: "agents.test", addresses: []string{"127.0.0.2"}}
	conn := &provisionalConn{host: h, address: "127.0.0.1"}
	before := time.Now()
	if _, err := conn.Write(nil); !errors.Is(err, errAddressRemoved) || !h.reuseUntil.After(before) {
		t.Fatalf("got error %v, and reuse until %v", err, h.reuseUntil)
	}
	h.pending = make(chan struct{}) // the next lookup is slow
	for left, want := range map[time.Duration]bool{time.Hour: true, -time.Second: false} {
		h.reuseUntil = time.Now().Add(left)
		addresses, confirmed, err := h.resolve(context.Background())
		if err != nil || confirmed != want || !slices.Equal(addresses, h.addresses) {
			t.Errorf("%v left: got %v, confirmed %v, error %v", left, addresses, confirmed, err)
		}
	}
}
