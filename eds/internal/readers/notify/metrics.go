package notify

import "github.com/rollcall-fleet/rollcall/internal/util/metric"

// Messages returns the metric of messages, and what counts them: Options.Sent.
func Messages() (messages metric.Counts, sent func(err error)) {
	messages = metric.NewCounts("rollcall_notifications_total", "Messages of --notify, by outcome: sent, failed. A failed one is sent again.", "outcome", "sent", "failed")
	return messages, func(err error) {
		if err != nil {
			messages.Add("failed")
		} else {
			messages.Add("sent")
		}
	}
}
