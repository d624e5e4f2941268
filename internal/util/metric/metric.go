// Package metric provides helpers for Prometheus metrics, mainly those that are computed at scrape time.
package metric

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Gauge returns a gauge that calls read at each scrape.
func Gauge(name, help string, read func() int) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 {
		return float64(read())
	})
}

// Counter returns a counter that calls read at each scrape.
func Counter(name, help string, read func() int) prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, func() float64 {
		return float64(read())
	})
}

// Set is a Collector whose metrics are computed together.
type Set struct {
	Descs []*prometheus.Desc
	Read  func(Writer)
}

// Writer writes the metrics of a Set.
type Writer chan<- prometheus.Metric

// Gauge writes one gauge sample.
func (w Writer) Gauge(d *prometheus.Desc, v float64, labels ...string) {
	w.write(d, prometheus.GaugeValue, v, labels)
}

// Counter writes one counter sample.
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
	for _, d := range s.Descs {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (s Set) Collect(ch chan<- prometheus.Metric) { s.Read(ch) }

// Counts is a counter with one label.
type Counts struct{ *prometheus.CounterVec }

// NewCounts returns a Counts with a series for each of the label's values. They start at zero, so that an alert rule
// sees the first increment.
func NewCounts(name, help, label string, values ...string) Counts {
	c := Counts{prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{label})}
	for _, v := range values {
		c.WithLabelValues(v)
	}
	return c
}

// Add increments the counter for a label value.
func (c Counts) Add(value string) { c.WithLabelValues(value).Inc() }

// Durations is a histogram of durations with one label.
type Durations struct{ *prometheus.HistogramVec }

// NewDurations returns a Durations with an empty series for each of the label's values. The buckets are upper bounds in
// seconds.
func NewDurations(name, help string, buckets []float64, label string, values ...string) Durations {
	d := Durations{
		prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets}, []string{label}),
	}
	for _, v := range values {
		d.WithLabelValues(v)
	}
	return d
}

// Add records a duration for a label value.
func (d Durations) Add(value string, took time.Duration) {
	d.WithLabelValues(value).Observe(took.Seconds())
}
