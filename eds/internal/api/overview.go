package api

import (
	"math"
	"net/http"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/history/timeseries"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// overviewPoints is the number of time series points returned per service. A request for a single service gets the
// whole series.
const overviewPoints = 60

// getOverview handles GET /overview. For each service it returns the numbers that the console's overview shows: the
// endpoints in service by zone, recent request counts, and summaries of the operators' overrides.
func (a *apiHandler) getOverview(w http.ResponseWriter, r *http.Request) error {
	query, err := readQuery(r, "service")
	if err != nil {
		return err
	}
	snap, points := a.Registry.Snapshot(), overviewPoints
	list := allServices(snap, snap.Refusals())
	if query.Has("service") {
		s, err := a.requireService(query.Get("service"))
		if err != nil {
			return err
		}
		list, points = []*registry.Service{&s}, timeseries.Points
	}
	markUnsettled(w, snap)
	overrides, _ := a.Overrides.Active()
	return writeJSON(w, http.StatusOK, a.overview(snap, list, points, overrides))
}

func (a *apiHandler) overview(
	snap *registry.Snapshot,
	list []*registry.Service,
	points int,
	overrides []override.Override,
) client.Overview {
	names := make([]string, len(list))
	for i, s := range list {
		names[i] = s.Name
	}
	at, series := a.TimeSeries.Read(points, names)
	summaries, now := summarizeOverrides(snap, overrides), time.Now()
	v := client.Overview{
		At:       at.UTC().Truncate(time.Second),
		Every:    int(timeseries.Interval.Seconds()),
		Services: make([]client.ServiceOverview, len(list)),
	}
	v.Gaps, v.ReportsSince = a.TimeSeries.Gaps(points)
	v.ReportsSince = v.ReportsSince.UTC().Truncate(time.Second)
	if a.FleetClients != nil {
		v.LastMinute = a.withCoverage("", a.FleetClients.AllCallers())
		v.StoppedEnvoys = a.FleetClients.EnvoyReports().ListStopped(now)
		for _, report := range a.FleetClients.EnvoyReports().List(now) {
			if report.Running {
				v.ReportingEnvoys++
			}
		}
	}
	for i, s := range list {
		availability, past := timeseries.AvailabilityOf(*s, now), series[i]
		row := client.ServiceOverview{
			Name:     s.Name,
			Served:   availability.Served,
			Of:       availability.Total,
			Total:    a.Losses().Total(s, now),
			Out:      availability.Out,
			Zones:    make([]client.ZoneOverview, len(availability.Zones)),
			Done:     past.Done,
			Failures: past.Failed,
			Callers:  viewCallerSeries(past.Callers),
			Bar:      past.Bar,
			Set:      truncateSummaries(summaries[s.Name]),
		}
		if a.FleetClients != nil {
			row.LastMinute = a.withCoverage(s.Name, a.FleetClients.Callers(s.Name))
		}
		// row.Each is the number of requests per second in the latest interval, and row.Failed is the fraction of them
		// that failed.
		if n := past.Latest(); n.Done > 0 {
			row.Each = roundToHundredths(float64(n.Done) / timeseries.Interval.Seconds())
			row.Failed = new(math.Round(float64(n.Failed)/float64(n.Done)*1000) / 1000)
		}
		for j, z := range availability.Zones {
			row.Zones[j] = client.ZoneOverview{
				Region:   z.Region,
				Zone:     z.Zone,
				Served:   z.Served,
				Of:       z.Total,
				Out:      z.Out,
				Unproven: z.Unproven,
			}
		}
		v.Services[i] = row
	}
	return v
}

// withCoverage marks the figures of a service, or of all services if the name is empty, if they cover less than a minute.
// callers may be nil.
func (a *apiHandler) withCoverage(service string, callers *client.Callers) *client.Callers {
	if callers != nil {
		callers.Partial = a.TimeSeries.RequestsSinceGap(service)
	}
	return callers
}

func viewCallerSeries(points []timeseries.CallerPoint) *client.CallerSeries {
	if points == nil {
		return nil
	}
	v := &client.CallerSeries{
		Requests:     make([]uint32, len(points)),
		ServerErrors: make([]uint32, len(points)),
		Unanswered:   make([]uint32, len(points)),
		MedianMillis: make([]float32, len(points)),
		P95Millis:    make([]float32, len(points)),
	}
	for i, p := range points {
		v.Requests[i] = p.Requests
		v.ServerErrors[i] = p.ServerErrors
		v.Unanswered[i] = p.Unanswered
		v.MedianMillis[i] = p.MedianMillis
		v.P95Millis[i] = p.P95Millis
	}
	return v
}
