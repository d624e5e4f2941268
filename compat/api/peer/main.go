// Peer joins a gossip pool as an EDS server in order to record or replay the hour of request figures. An EDS server
// keeps that hour in memory, and fetches it from another EDS server after a restart.
//
// With -replay, peer answers questions from a recording until its standard input closes. Without it, peer asks the
// pool's EDS server and prints a recording.
package main

import (
	"context"
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/netip"
	"os"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
)

// recording contains an EDS server's answers to the two questions about request figures.
type recording struct {
	Counts json.RawMessage `json:"counts"`
	Hour   json.RawMessage `json:"hour"`
}

var (
	bind    = flag.String("gossip", "", "gossip address of this process")
	seed    = flag.String("join", "", "gossip address of the EDS server")
	keyFile = flag.String("gossip-key-file", "", "file with the gossip key")
	edsSeed = flag.String("eds-seed", "", "seed of the key with which EDS servers sign, in base64")
	replay  = flag.String("replay", "", "file with a recording")
)

func main() {
	log.SetFlags(0)
	flag.Parse()
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	var recorded recording
	if *replay != "" {
		text, err := os.ReadFile(*replay)
		if err == nil {
			err = json.Unmarshal(text, &recorded)
		}
		if err != nil {
			return fmt.Errorf("read the recording: %w", err)
		}
	}
	pool, err := join(recorded.answer)
	if err != nil {
		return fmt.Errorf("join the gossip pool: %w", err)
	}
	defer pool.Close()
	if *replay != "" {
		_, err = io.Copy(io.Discard, os.Stdin)
	} else {
		err = record(pool)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return errors.Join(err, pool.Leave(ctx))
}

func join(answer func(context.Context, []byte) []byte) (*gossip.Pool, error) {
	address, err := netip.ParseAddrPort(*bind)
	if err != nil {
		return nil, err
	}
	keys, err := gossip.ReadKeyFile(*keyFile)
	if err != nil {
		return nil, err
	}
	keySeed, err := base64.StdEncoding.DecodeString(*edsSeed)
	if err != nil {
		return nil, err
	}
	key := ed25519.NewKeyFromSeed(keySeed)
	return gossip.Start(gossip.Options{
		Member:     fleet.Member{ID: uuid.New(), Role: fleet.RoleEDS, Started: time.Now(), Version: fleet.FormatVersion},
		Fleet:      gossip.DefaultFleet,
		Profile:    gossip.LAN,
		Bind:       address,
		Seeds:      []string{*seed},
		Keys:       keys,
		SigningKey: key,
		EDSKeys:    []ed25519.PublicKey{key.Public().(ed25519.PublicKey)},
		Shared:     func(*fleet.Member, []byte) {},
		Answer:     answer,
		Logger:     slog.New(slog.DiscardHandler),
	})
}

// answer returns nothing for questions on other subjects, like a release that does not know them.
func (r recording) answer(_ context.Context, question []byte) []byte {
	var q struct {
		Peer string `json:"peer"`
		Hour bool   `json:"hour"`
	}
	switch {
	case json.Unmarshal(question, &q) != nil || q.Peer != "figures":
		return nil
	case q.Hour:
		return r.Hour
	default:
		return r.Counts
	}
}

func record(pool *gossip.Pool) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	server, err := waitForServer(ctx, pool)
	if err != nil {
		return fmt.Errorf("find the EDS server: %w", err)
	}
	var r recording
	if r.Counts, err = pool.Ask(ctx, server, []byte(`{"peer":"figures"}`)); err != nil {
		return fmt.Errorf("ask for the request counts: %w", err)
	}
	if r.Hour, err = pool.Ask(ctx, server, []byte(`{"peer":"figures","hour":true}`)); err != nil {
		return fmt.Errorf("ask for the hour: %w", err)
	}
	return json.NewEncoder(os.Stdout).Encode(r)
}

func waitForServer(ctx context.Context, pool *gossip.Pool) (*fleet.Member, error) {
	for {
		for _, m := range pool.Members() {
			if m.Role == fleet.RoleEDS && m.ID != pool.Self().ID {
				return m, nil
			}
		}
		select {
		case <-pool.Changed():
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}
