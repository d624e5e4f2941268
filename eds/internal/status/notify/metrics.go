package notify

import "github.com/rollcall-fleet/rollcall/internal/util/metric"

// Messages returns the notification counter, and the function to use as Options.Sent to update it.
func Messages() (messages metric.Counts, sent func(err error)) {
	messages = metric.NewCounts("rollcall_notifications_total",
		"Notifications, by outcome: sent, failed. Failed notifications are retried.", "outcome", "sent", "failed")
	return messages, func(err error) {
		if err != nil {
			messages.Add("failed")
		} else {
			messages.Add("sent")
		}
	}
}
