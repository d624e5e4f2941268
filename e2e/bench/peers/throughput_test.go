package main

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestThroughputIsComparedWithinEachRound(t *testing.T) {
	const us, ms = time.Microsecond, time.Millisecond
	table := throughputTable([]stack{{title: "ours", policy: "a"}, {title: "theirs", policy: "b"}}, [][]turn{
		{{1000, 90 * us, 9 * ms}, {500, 200 * us, 20 * ms}, {2000, 50 * us, 5 * ms}},
		{{1200, 70 * us, 8 * ms}, {450, 210 * us, 30 * ms}, {1600, 60 * us, 7 * ms}},
	})
	want := "| ours | a | 1000 | 1 | 90 µs | 9.0 ms |\n" +
		"| theirs | b | 1200 | 0.90 (0.80 to 1.20) | 70 µs | 8.0 ms |\n"
	if !strings.HasSuffix(table, want) {
		t.Errorf("got the table\n%s\nwant it to end with\n%s", table, want)
	}
}

func TestEachRoundBeginsWithAnotherStackAndTheWarmUpIsDiscarded(t *testing.T) {
	var taken float64
	got, err := runRounds(3, 2, func(int) (turn, error) {
		taken++
		return turn{rate: taken}, nil
	})
	want := [][]turn{{{rate: 6}, {rate: 8}}, {{rate: 4}, {rate: 9}}, {{rate: 5}, {rate: 7}}}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got the turns %v and error %v, want %v", got, err, want)
	}
}
