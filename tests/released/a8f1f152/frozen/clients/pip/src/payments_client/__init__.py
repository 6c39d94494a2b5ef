"""The clients of payments.v1.Payments, generated from its schema. Do not edit: run the command again.

    from payments_client import AsyncPaymentsClient, PaymentsClient
"""

from __future__ import annotations

import typing as _typing
from collections import abc as _abc
from datetime import datetime, timedelta

from . import _asynchronous, _blocking, _requests, _watch
from . import events as events
from ._watch import CloudEvent as CloudEvent
from ._calls import _Struct
from ._calls import Refused as Refused
from ._calls import Unavailable as Unavailable
from ._calls import AccountIsFrozen as AccountIsFrozen
from ._calls import AddMemoRequest as AddMemoRequest
from ._calls import AnnotateDisputeRequest as AnnotateDisputeRequest
from ._calls import ApprovePayoutRequest as ApprovePayoutRequest
from ._calls import ApprovePayoutResponse as ApprovePayoutResponse
from ._calls import BookRequest as BookRequest
from ._calls import BookingRun as BookingRun
from ._calls import CardCheck as CardCheck
from ._calls import CardCheckRun as CardCheckRun
from ._calls import Charge as Charge
from ._calls import ChargeRepliedRequest as ChargeRepliedRequest
from ._calls import ChargeRepliedResponse as ChargeRepliedResponse
from ._calls import CheckCardRequest as CheckCardRequest
from ._calls import CountRequest as CountRequest
from ._calls import Counter as Counter
from ._calls import CounterRun as CounterRun
from ._calls import Debit as Debit
from ._calls import Dispute as Dispute
from ._calls import DisputeData as DisputeData
from ._calls import DisputeNotice as DisputeNotice
from ._calls import DisputeObject as DisputeObject
from ._calls import Freeze as Freeze
from ._calls import GetCardCheckRequest as GetCardCheckRequest
from ._calls import GetCounterRequest as GetCounterRequest
from ._calls import GetDisputeRequest as GetDisputeRequest
from ._calls import GetPaymentRequest as GetPaymentRequest
from ._calls import GetPayoutRequest as GetPayoutRequest
from ._calls import GetReleaseRequest as GetReleaseRequest
from ._calls import GetTallyRequest as GetTallyRequest
from ._calls import Hold as Hold
from ._calls import Holds as Holds
from ._calls import ListNotesRequest as ListNotesRequest
from ._calls import ListNotesResponse as ListNotesResponse
from ._calls import Note as Note
from ._calls import NoticeType as NoticeType
from ._calls import PayRequest as PayRequest
from ._calls import PayResponse as PayResponse
from ._calls import Payment as Payment
from ._calls import PayoutNotice as PayoutNotice
from ._calls import PayoutRequest as PayoutRequest
from ._calls import Priority as Priority
from ._calls import Received as Received
from ._calls import ReferenceIsTaken as ReferenceIsTaken
from ._calls import ReleaseHoldsRequest as ReleaseHoldsRequest
from ._calls import ReleaseRun as ReleaseRun
from ._calls import RemindRequest as RemindRequest
from ._calls import SetFreezeRequest as SetFreezeRequest
from ._calls import SettlementNotice as SettlementNotice
from ._calls import SponsorshipNotice as SponsorshipNotice
from ._calls import TallyRequest as TallyRequest
from ._calls import UnknownDispute as UnknownDispute

_Result = _typing.TypeVar("_Result")
_Results = _abc.Generator[_Result, None, None]
_AsyncResults = _abc.AsyncGenerator[_Result, None]

_METHODS: dict[str, _requests.Method] = {
    "AddNote": _requests.Method("AddNote", "POST", "/v1/notes", True, False, AddMemoRequest._FIELDS, Note),
    "ListNotes": _requests.Method("ListNotes", "GET", "/v1/notes", False, True, ListNotesRequest._FIELDS, ListNotesResponse),
    "Pay": _requests.Method("Pay", "POST", "/v1/payments", True, False, PayRequest._FIELDS, PayResponse),
    "GetPayment": _requests.Method("GetPayment", "GET", "/v1/payments/{id}", False, True, GetPaymentRequest._FIELDS, Payment),
    "CheckCard": _requests.Method("CheckCard", "POST", "/v1/card-checks", True, False, CheckCardRequest._FIELDS, CardCheckRun),
    "GetCardCheck": _requests.Method("GetCardCheck", "GET", "/v1/card-checks/{run}", False, True, GetCardCheckRequest._FIELDS, CardCheckRun),
    "Count": _requests.Method("Count", "POST", "/v1/counters/{name}:count", True, False, CountRequest._FIELDS, Counter),
    "GetCounter": _requests.Method("GetCounter", "GET", "/v1/counters/{name}", False, True, GetCounterRequest._FIELDS, Counter),
    "Tally": _requests.Method("Tally", "POST", "/v1/tallies", True, False, TallyRequest._FIELDS, CounterRun),
    "GetTally": _requests.Method("GetTally", "GET", "/v1/tallies/{run}", False, True, GetTallyRequest._FIELDS, CounterRun),
    "Payout": _requests.Method("Payout", "POST", "/v1/payouts", True, False, PayoutRequest._FIELDS, CounterRun),
    "GetPayout": _requests.Method("GetPayout", "GET", "/v1/payouts/{run}", False, True, GetPayoutRequest._FIELDS, CounterRun),
    "ApprovePayout": _requests.Method("ApprovePayout", "POST", "/v1/payouts/{run}:approve", True, False, ApprovePayoutRequest._FIELDS, ApprovePayoutResponse),
    "SetFreeze": _requests.Method("SetFreeze", "POST", "/v1/freezes", True, False, SetFreezeRequest._FIELDS, Freeze),
    "Remind": _requests.Method("Remind", "POST", "/v1/reminders", True, False, RemindRequest._FIELDS, CounterRun),
    "GetDispute": _requests.Method("GetDispute", "GET", "/v1/disputes/{id}", False, True, GetDisputeRequest._FIELDS, Dispute),
    "AnnotateDispute": _requests.Method("AnnotateDispute", "POST", "/v1/disputes/{id}:annotate", True, False, AnnotateDisputeRequest._FIELDS, Dispute),
    "ReleaseHolds": _requests.Method("ReleaseHolds", "POST", "/v1/releases", True, False, ReleaseHoldsRequest._FIELDS, ReleaseRun),
    "GetRelease": _requests.Method("GetRelease", "GET", "/v1/releases/{run}", False, True, GetReleaseRequest._FIELDS, ReleaseRun),
}


class PaymentsClient(_blocking.Client):
    """Calls payments.v1.Payments. Threads and forked processes can share a client.

    `urls` are the addresses of the nodes. `token` is an API key, a JWT, or a function that returns
    the current one. `timeout` is in seconds and includes all retries. `reads` is what a read must
    see: all earlier changes ("latest"), those of this client ("own"), or any committed state ("any").
    """

    def pages(self, *, timeout: float | None = None) -> _Pages:
        """Returns the methods with pages. Each yields its responses, up to the last page."""
        return _Pages(self, timeout)

    def items(self, *, timeout: float | None = None) -> _Items:
        """Returns the methods with pages. Each yields the items of all pages."""
        return _Items(self, timeout)

    def watch(
        self,
        *,
        timeout: float | None = None,
        silence: float = _watch.SILENCE,
        on_connection: _watch.OnConnection | None = None,
        on_refused: _watch.OnRefused | None = None,
    ) -> _Queries:
        """Returns the read-only methods. Each yields its response, and each new response.

        `timeout` limits only the first connection. A connection counts as broken after `silence`
        seconds without bytes. With `on_refused`, a refusal does not end the watch.
        """
        return _Queries(self, _watch.Options(timeout, silence, on_connection, on_refused))

    @_typing.overload
    def watch_events(
        self,
        first: type[_watch.Data],
        /,
        *types: type[_watch.Data],
        after: str | None = None,
        timeout: float | None = None,
        silence: float = _watch.SILENCE,
        on_connection: _watch.OnConnection | None = None,
    ) -> _Results[_watch.CloudEvent[_watch.Data]]: ...

    @_typing.overload
    def watch_events(
        self,
        *types: str,
        after: str | None = None,
        timeout: float | None = None,
        silence: float = _watch.SILENCE,
        on_connection: _watch.OnConnection | None = None,
    ) -> _Results[_watch.CloudEvent[object]]: ...

    def watch_events(
        self,
        *types: object,
        after: str | None = None,
        timeout: float | None = None,
        silence: float = _watch.SILENCE,
        on_connection: _watch.OnConnection | None = None,
    ) -> _Results[_watch.CloudEvent[object]]:
        """Yields each event of these types once, in order. `after` is the id of an event, or "now"."""
        options = _watch.Options(timeout, silence, on_connection)
        return self._follow(_watch.EventWatch(self._settings, options, types, after))


class _Pages:
    def __init__(self, client: _blocking.Client, timeout: float | None) -> None:
        self._client, self._timeout = client, timeout

    def list_notes(
        self,
        *,
        page_size: int | None = None,
        page_token: str | None = None,
    ) -> _Results[ListNotesResponse]:
        """Lists the notes of the caller, newest first."""
        _pager = _requests.Pager(_METHODS["ListNotes"], {"page_size": page_size, "page_token": page_token}, 100)
        return self._client._pages(_METHODS["ListNotes"], _pager, self._timeout)


class _Items:
    def __init__(self, client: _blocking.Client, timeout: float | None) -> None:
        self._client, self._timeout = client, timeout

    def list_notes(
        self,
        *,
        page_size: int | None = None,
        page_token: str | None = None,
    ) -> _Results[Note]:
        """Lists the notes of the caller, newest first."""
        _pager = _requests.Pager(_METHODS["ListNotes"], {"page_size": page_size, "page_token": page_token}, 100)
        return (item for page in self._client._pages(_METHODS["ListNotes"], _pager, self._timeout) for item in page.notes)


class _Queries:
    def __init__(self, client: _blocking.Client, options: _watch.Options) -> None:
        self._client, self._options = client, options

    def list_notes(
        self,
        *,
        page_size: int | None = None,
        page_token: str | None = None,
    ) -> _Results[ListNotesResponse]:
        """Lists the notes of the caller, newest first."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["ListNotes"], {"page_size": page_size, "page_token": page_token})
        return self._client._follow(_query)

    def get_payment(
        self,
        *,
        id: int | None = None,
    ) -> _Results[Payment]:
        """Returns a payment."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["GetPayment"], {"id": id})
        return self._client._follow(_query)

    def get_card_check(
        self,
        *,
        run: int | None = None,
    ) -> _Results[CardCheckRun]:
        """Returns a run of CheckCard."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["GetCardCheck"], {"run": run})
        return self._client._follow(_query)

    def get_counter(
        self,
        *,
        name: str | None = None,
    ) -> _Results[Counter]:
        """Returns a counter."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["GetCounter"], {"name": name})
        return self._client._follow(_query)

    def get_tally(
        self,
        *,
        run: int | None = None,
    ) -> _Results[CounterRun]:
        """Returns a run of Tally."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["GetTally"], {"run": run})
        return self._client._follow(_query)

    def get_payout(
        self,
        *,
        run: int | None = None,
    ) -> _Results[CounterRun]:
        """Returns a run of Payout."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["GetPayout"], {"run": run})
        return self._client._follow(_query)

    def get_dispute(
        self,
        *,
        id: str | None = None,
    ) -> _Results[Dispute]:
        """Returns a dispute."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["GetDispute"], {"id": id})
        return self._client._follow(_query)

    def get_release(
        self,
        *,
        run: int | None = None,
    ) -> _Results[ReleaseRun]:
        """Returns a run of ReleaseHolds."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["GetRelease"], {"run": run})
        return self._client._follow(_query)


class AsyncPaymentsClient(_asynchronous.Client):
    """Calls payments.v1.Payments. Use a client in one event loop, with `async with`.

    `urls` are the addresses of the nodes. `token` is an API key, a JWT, or a function that returns
    the current one. `timeout` is in seconds and includes all retries. `reads` is what a read must
    see: all earlier changes ("latest"), those of this client ("own"), or any committed state ("any").
    """

    def pages(self, *, timeout: float | None = None) -> _AsyncPages:
        """Returns the methods with pages. Each yields its responses, up to the last page."""
        return _AsyncPages(self, timeout)

    def items(self, *, timeout: float | None = None) -> _AsyncItems:
        """Returns the methods with pages. Each yields the items of all pages."""
        return _AsyncItems(self, timeout)

    def watch(
        self,
        *,
        timeout: float | None = None,
        silence: float = _watch.SILENCE,
        on_connection: _watch.OnConnection | None = None,
        on_refused: _watch.OnRefused | None = None,
    ) -> _AsyncQueries:
        """Returns the read-only methods. Each yields its response, and each new response.

        `timeout` limits only the first connection. A connection counts as broken after `silence`
        seconds without bytes. With `on_refused`, a refusal does not end the watch.
        """
        return _AsyncQueries(self, _watch.Options(timeout, silence, on_connection, on_refused))

    @_typing.overload
    def watch_events(
        self,
        first: type[_watch.Data],
        /,
        *types: type[_watch.Data],
        after: str | None = None,
        timeout: float | None = None,
        silence: float = _watch.SILENCE,
        on_connection: _watch.OnConnection | None = None,
    ) -> _AsyncResults[_watch.CloudEvent[_watch.Data]]: ...

    @_typing.overload
    def watch_events(
        self,
        *types: str,
        after: str | None = None,
        timeout: float | None = None,
        silence: float = _watch.SILENCE,
        on_connection: _watch.OnConnection | None = None,
    ) -> _AsyncResults[_watch.CloudEvent[object]]: ...

    def watch_events(
        self,
        *types: object,
        after: str | None = None,
        timeout: float | None = None,
        silence: float = _watch.SILENCE,
        on_connection: _watch.OnConnection | None = None,
    ) -> _AsyncResults[_watch.CloudEvent[object]]:
        """Yields each event of these types once, in order. `after` is the id of an event, or "now"."""
        options = _watch.Options(timeout, silence, on_connection)
        return self._follow(_watch.EventWatch(self._settings, options, types, after))

    async def add_note(
        self,
        *,
        text: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> Note:
        """Adds a note of the caller."""
        _response: Note = await self._call(_METHODS["AddNote"], {"text": text}, key, timeout)
        return _response

    async def list_notes(
        self,
        *,
        page_size: int | None = None,
        page_token: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> ListNotesResponse:
        """Lists the notes of the caller, newest first."""
        _response: ListNotesResponse = await self._call(_METHODS["ListNotes"], {"page_size": page_size, "page_token": page_token}, key, timeout)
        return _response

    async def pay(
        self,
        *,
        amount: int | None = None,
        card: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> PayResponse:
        """Begins a payment."""
        _response: PayResponse = await self._call(_METHODS["Pay"], {"amount": amount, "card": card}, key, timeout)
        return _response

    async def get_payment(
        self,
        *,
        id: int | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> Payment:
        """Returns a payment."""
        _response: Payment = await self._call(_METHODS["GetPayment"], {"id": id}, key, timeout)
        return _response

    async def check_card(
        self,
        *,
        card: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> CardCheckRun:
        """Lets the provider check a card."""
        _response: CardCheckRun = await self._call(_METHODS["CheckCard"], {"card": card}, key, timeout)
        return _response

    async def get_card_check(
        self,
        *,
        run: int | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> CardCheckRun:
        """Returns a run of CheckCard."""
        _response: CardCheckRun = await self._call(_METHODS["GetCardCheck"], {"run": run}, key, timeout)
        return _response

    async def count(
        self,
        *,
        name: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> Counter:
        """Adds 1 to a counter."""
        _response: Counter = await self._call(_METHODS["Count"], {"name": name}, key, timeout)
        return _response

    async def get_counter(
        self,
        *,
        name: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> Counter:
        """Returns a counter."""
        _response: Counter = await self._call(_METHODS["GetCounter"], {"name": name}, key, timeout)
        return _response

    async def tally(
        self,
        *,
        account: str | None = None,
        by_calls: bool | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> CounterRun:
        """Counts an account three times, and then the counter `done`."""
        _response: CounterRun = await self._call(_METHODS["Tally"], {"account": account, "by_calls": by_calls}, key, timeout)
        return _response

    async def get_tally(
        self,
        *,
        run: int | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> CounterRun:
        """Returns a run of Tally."""
        _response: CounterRun = await self._call(_METHODS["GetTally"], {"run": run}, key, timeout)
        return _response

    async def payout(
        self,
        *,
        account: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> CounterRun:
        """Holds a payout until its approval, for at most two days."""
        _response: CounterRun = await self._call(_METHODS["Payout"], {"account": account}, key, timeout)
        return _response

    async def get_payout(
        self,
        *,
        run: int | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> CounterRun:
        """Returns a run of Payout."""
        _response: CounterRun = await self._call(_METHODS["GetPayout"], {"run": run}, key, timeout)
        return _response

    async def approve_payout(
        self,
        *,
        run: int | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> ApprovePayoutResponse:
        """Lets a payout continue."""
        _response: ApprovePayoutResponse = await self._call(_METHODS["ApprovePayout"], {"run": run}, key, timeout)
        return _response

    async def set_freeze(
        self,
        *,
        account: str | None = None,
        is_frozen: bool | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> Freeze:
        """Freezes or thaws an account. A frozen account can neither hold nor release a payout."""
        _response: Freeze = await self._call(_METHODS["SetFreeze"], {"account": account, "is_frozen": is_frozen}, key, timeout)
        return _response

    async def remind(
        self,
        *,
        after: timedelta | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> CounterRun:
        """Sleeps, and then counts the counter `reminded`."""
        _response: CounterRun = await self._call(_METHODS["Remind"], {"after": after}, key, timeout)
        return _response

    async def get_dispute(
        self,
        *,
        id: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> Dispute:
        """Returns a dispute."""
        _response: Dispute = await self._call(_METHODS["GetDispute"], {"id": id}, key, timeout)
        return _response

    async def annotate_dispute(
        self,
        *,
        id: str | None = None,
        metadata: _Struct | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> Dispute:
        """Replaces the metadata of a dispute."""
        _response: Dispute = await self._call(_METHODS["AnnotateDispute"], {"id": id, "metadata": metadata}, key, timeout)
        return _response

    async def release_holds(
        self,
        *,
        card: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> ReleaseRun:
        """Releases the amounts that the provider holds on a card."""
        _response: ReleaseRun = await self._call(_METHODS["ReleaseHolds"], {"card": card}, key, timeout)
        return _response

    async def get_release(
        self,
        *,
        run: int | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> ReleaseRun:
        """Returns a run of ReleaseHolds."""
        _response: ReleaseRun = await self._call(_METHODS["GetRelease"], {"run": run}, key, timeout)
        return _response


class _AsyncPages:
    def __init__(self, client: _asynchronous.Client, timeout: float | None) -> None:
        self._client, self._timeout = client, timeout

    def list_notes(
        self,
        *,
        page_size: int | None = None,
        page_token: str | None = None,
    ) -> _AsyncResults[ListNotesResponse]:
        """Lists the notes of the caller, newest first."""
        _pager = _requests.Pager(_METHODS["ListNotes"], {"page_size": page_size, "page_token": page_token}, 100)
        return self._client._pages(_METHODS["ListNotes"], _pager, self._timeout)


class _AsyncItems:
    def __init__(self, client: _asynchronous.Client, timeout: float | None) -> None:
        self._client, self._timeout = client, timeout

    def list_notes(
        self,
        *,
        page_size: int | None = None,
        page_token: str | None = None,
    ) -> _AsyncResults[Note]:
        """Lists the notes of the caller, newest first."""
        _pager = _requests.Pager(_METHODS["ListNotes"], {"page_size": page_size, "page_token": page_token}, 100)
        return (item async for page in self._client._pages(_METHODS["ListNotes"], _pager, self._timeout) for item in page.notes)


class _AsyncQueries:
    def __init__(self, client: _asynchronous.Client, options: _watch.Options) -> None:
        self._client, self._options = client, options

    def list_notes(
        self,
        *,
        page_size: int | None = None,
        page_token: str | None = None,
    ) -> _AsyncResults[ListNotesResponse]:
        """Lists the notes of the caller, newest first."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["ListNotes"], {"page_size": page_size, "page_token": page_token})
        return self._client._follow(_query)

    def get_payment(
        self,
        *,
        id: int | None = None,
    ) -> _AsyncResults[Payment]:
        """Returns a payment."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["GetPayment"], {"id": id})
        return self._client._follow(_query)

    def get_card_check(
        self,
        *,
        run: int | None = None,
    ) -> _AsyncResults[CardCheckRun]:
        """Returns a run of CheckCard."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["GetCardCheck"], {"run": run})
        return self._client._follow(_query)

    def get_counter(
        self,
        *,
        name: str | None = None,
    ) -> _AsyncResults[Counter]:
        """Returns a counter."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["GetCounter"], {"name": name})
        return self._client._follow(_query)

    def get_tally(
        self,
        *,
        run: int | None = None,
    ) -> _AsyncResults[CounterRun]:
        """Returns a run of Tally."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["GetTally"], {"run": run})
        return self._client._follow(_query)

    def get_payout(
        self,
        *,
        run: int | None = None,
    ) -> _AsyncResults[CounterRun]:
        """Returns a run of Payout."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["GetPayout"], {"run": run})
        return self._client._follow(_query)

    def get_dispute(
        self,
        *,
        id: str | None = None,
    ) -> _AsyncResults[Dispute]:
        """Returns a dispute."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["GetDispute"], {"id": id})
        return self._client._follow(_query)

    def get_release(
        self,
        *,
        run: int | None = None,
    ) -> _AsyncResults[ReleaseRun]:
        """Returns a run of ReleaseHolds."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["GetRelease"], {"run": run})
        return self._client._follow(_query)
