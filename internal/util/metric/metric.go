// Package metric makes metrics of Prometheus that are computed when they are scraped.
package metric

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Gauge is a number that goes up and down.
func Gauge(name, help string, read func() int) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(read()) })
}

// Counter is a number that only grows.
func Counter(name, help string, read func() int) prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, func() float64 { return float64(read()) })
}

// Set is a Collector whose metrics are computed together.
type Set struct {
	Of   []*prometheus.Desc
	Read func(Writer)
}

// Writer writes the metrics of a Set.
type Writer chan<- prometheus.Metric

// Gauge writes a number that goes up and down.
func (w Writer) Gauge(d *prometheus.Desc, v float64, labels ...string) {
	w.write(d, prometheus.GaugeValue, v, labels)
}

// Counter writes a number that only grows.
func (w Writer) Counter(d *prometheus.Desc, v float64, labels ...string) {
	w.write(d, prometheus.CounterValue, v, labels)
}

func (w Writer) write(d *prometheus.Desc, kind prometheus.ValueType, v float64, labels []string) {
	m, err := prometheus.NewConstMetric(d, kind, v, labels...)
	if err != nil {
		m = prometheus.NewInvalidMetric(d, err)
	}
	w <- m
}

// Describe implements prometheus.Collector.
func (s Set) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range s.Of {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (s Set) Collect(ch chan<- prometheus.Metric) { s.Read(ch) }

// Counts are counters, one for each value of a label.
type Counts struct{ *prometheus.CounterVec }

// NewCounts returns Counts that have all values from the start, so that a rule for an alert sees the first one.
func NewCounts(name, help, label string, values ...string) Counts {
	c := Counts{prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{label})}
	for _, v := range values {
		c.WithLabelValues(v)
	}
	return c
}

// Add counts one more with a value.
func (c Counts) Add(value string) { c.WithLabelValues(value).Inc() }

// Durations are histograms, one for each value of a label.
type Durations struct{ *prometheus.HistogramVec }

// NewDurations returns Durations with these upper bounds, in seconds, that have all values from the start.
func NewDurations(name, help string, buckets []float64, label string, values ...string) Durations {
	d := Durations{prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets}, []string{label})}
	for _, v := range values {
		d.WithLabelValues(v)
	}
	return d
}

// Add counts a duration with a value.
func (d Durations) Add(value string, took time.Duration) {
	d.WithLabelValues(value).Observe(took.Seconds())
}
