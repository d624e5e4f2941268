"""Drains an endpoint, asks why it is out of service, and applies a file, with the client of openapi-python-client."""

import sys

from generated import Client, models
from generated.api.fleet import get_verdict
from generated.api.overrides import decide_host, declare
from generated.api.services import get_why, split_service


def main(url: str, service: str, host: str) -> None:
    client = Client(base_url=url, headers={"X-Rollcall-Actor": "ci"})

    patch = models.HostPatch.from_dict({"state": "drain"})
    drained = decide_host.sync(service, host, client=client, body=patch, if_match="*", wait=models.DecideHostWait.ACKED)
    assert isinstance(drained, models.NamedHost), drained
    assert drained.acked is True, drained

    why = get_why.sync(service, host, client=client)
    assert isinstance(why, models.Why), why
    print("why:", why.cause_code)

    verdict = get_verdict.sync(client=client)
    assert isinstance(verdict, models.Verdict), verdict

    # The constructor fills in the document's defaults, which the server must accept.
    split = models.Split(tag="version", shares=models.SplitShares.from_dict({"2": 0}), rest=100)
    preview = split_service.sync(service, client=client, body=split, dry_run=True)
    assert isinstance(preview, models.Preview), preview

    state = models.DeclaredState.from_dict({"services": {service: {"warmup": "1m"}}})
    applied = declare.sync("ci", client=client, body=state)
    assert isinstance(applied, models.Applied), applied
    print("steps:", len(applied.plan.steps))


if __name__ == "__main__":
    main(*sys.argv[1:])
