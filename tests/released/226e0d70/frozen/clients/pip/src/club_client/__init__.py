"""The clients of club.v1.Club, generated from its schema. Do not edit: run the command again.

    from club_client import AsyncClubClient, ClubClient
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
from ._calls import Account as Account
from ._calls import AddressTaken as AddressTaken
from ._calls import BillRequest as BillRequest
from ._calls import ConfirmRequest as ConfirmRequest
from ._calls import Details as Details
from ._calls import GetAccountRequest as GetAccountRequest
from ._calls import GetMemberRequest as GetMemberRequest
from ._calls import GetVisitsRequest as GetVisitsRequest
from ._calls import GetWelcomeRequest as GetWelcomeRequest
from ._calls import LeaveRequest as LeaveRequest
from ._calls import Mail as Mail
from ._calls import Member as Member
from ._calls import Offer as Offer
from ._calls import Result as Result
from ._calls import SignUpRequest as SignUpRequest
from ._calls import SubscribeRequest as SubscribeRequest
from ._calls import UpdateOfferRequest as UpdateOfferRequest
from ._calls import VisitRequest as VisitRequest
from ._calls import Visits as Visits
from ._calls import WelcomeRequest as WelcomeRequest
from ._calls import WelcomeRun as WelcomeRun
from ._calls import GoogleProtobufBoolValue as GoogleProtobufBoolValue
from ._calls import GoogleProtobufEmpty as GoogleProtobufEmpty
from ._calls import GoogleTypeDate as GoogleTypeDate
from ._calls import GoogleTypeDecimal as GoogleTypeDecimal
from ._calls import GoogleTypeMoney as GoogleTypeMoney

_Result = _typing.TypeVar("_Result")
_Results = _abc.Generator[_Result, None, None]
_AsyncResults = _abc.AsyncGenerator[_Result, None]

_METHODS: dict[str, _requests.Method] = {
    "SignUp": _requests.Method("SignUp", [{"body":"*","path":["/v1/members"],"verb":"POST"}], False, SignUpRequest._FIELDS, Member),
    "GetMember": _requests.Method("GetMember", [{"path":["/v1/members/",{"field":["id"],"pattern":"*"}],"verb":"GET"}], True, GetMemberRequest._FIELDS, Member),
    "Leave": _requests.Method("Leave", [{"path":["/v1/members/",{"field":["id"],"pattern":"*"}],"verb":"DELETE"}], False, LeaveRequest._FIELDS, GoogleProtobufBoolValue),
    "Welcome": _requests.Method("Welcome", [{"body":"*","path":["/v1/welcomes"],"verb":"POST"}], False, WelcomeRequest._FIELDS, WelcomeRun),
    "GetWelcome": _requests.Method("GetWelcome", [{"path":["/v1/welcomes/",{"field":["run"],"pattern":"*"}],"verb":"GET"}], True, GetWelcomeRequest._FIELDS, WelcomeRun),
    "Confirm": _requests.Method("Confirm", [{"body":"*","path":["/v1/welcomes/",{"field":["run"],"pattern":"*"},":confirm"],"verb":"POST"}], False, ConfirmRequest._FIELDS, GoogleProtobufEmpty),
    "Subscribe": _requests.Method("Subscribe", [{"body":"*","path":["/v1/members/",{"field":["id"],"pattern":"*"},":subscribe"],"verb":"POST"}], False, SubscribeRequest._FIELDS, GoogleProtobufEmpty),
    "GetAccount": _requests.Method("GetAccount", [{"path":["/v1/accounts/",{"field":["every"],"pattern":"*"}],"verb":"GET"}], True, GetAccountRequest._FIELDS, Account),
    "Visit": _requests.Method("Visit", [{"body":"*","path":["/v1/places/",{"field":["name"],"pattern":"*"},":visit"],"verb":"POST"}], False, VisitRequest._FIELDS, GoogleProtobufEmpty),
    "GetVisits": _requests.Method("GetVisits", [{"path":["/v1/places/",{"field":["name"],"pattern":"*"}],"verb":"GET"},{"path":["/v1/counts/",{"field":["name"],"pattern":"**"}],"response":"count","verb":"GET"}], True, GetVisitsRequest._FIELDS, Visits),
    "UpdateOffer": _requests.Method("UpdateOffer", [{"body":"offer","path":["/v1/",{"field":["offer","name"],"pattern":"clubs/*/offers/*"}],"verb":"PATCH"}], False, UpdateOfferRequest._FIELDS, Offer),
}


class ClubClient(_blocking.Client):
    """Calls club.v1.Club. Threads and forked processes can share a client.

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


class _Items:
    def __init__(self, client: _blocking.Client, timeout: float | None) -> None:
        self._client, self._timeout = client, timeout


class _Queries:
    def __init__(self, client: _blocking.Client, options: _watch.Options) -> None:
        self._client, self._options = client, options

    def get_member(
        self,
        *,
        id: int | None = None,
    ) -> _Results[Member]:
        """Returns a member."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["GetMember"], {"id": id})
        return self._client._follow(_query)

    def get_welcome(
        self,
        *,
        run: int | None = None,
    ) -> _Results[WelcomeRun]:
        """Returns a run of Welcome."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["GetWelcome"], {"run": run})
        return self._client._follow(_query)

    def get_account(
        self,
        *,
        period: str | None = None,
    ) -> _Results[Account]:
        """Returns the bills of a period."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["GetAccount"], {"period": period})
        return self._client._follow(_query)

    def get_visits(
        self,
        *,
        name: str | None = None,
    ) -> _Results[Visits]:
        """Returns the visits of a place."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["GetVisits"], {"name": name})
        return self._client._follow(_query)


class AsyncClubClient(_asynchronous.Client):
    """Calls club.v1.Club. Use a client in one event loop, with `async with`.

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

    async def sign_up(
        self,
        *,
        email: str | None = None,
        details: Details | None = None,
        locker: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> Member:
        """Adds a member with an unused address."""
        _response: Member = await self._call(_METHODS["SignUp"], {"email": email, "details": details, "locker": locker}, key, timeout)
        return _response

    async def get_member(
        self,
        *,
        id: int | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> Member:
        """Returns a member."""
        _response: Member = await self._call(_METHODS["GetMember"], {"id": id}, key, timeout)
        return _response

    async def leave(
        self,
        *,
        id: int | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> GoogleProtobufBoolValue:
        """Erases a member. Returns false if the member was erased already."""
        _response: GoogleProtobufBoolValue = await self._call(_METHODS["Leave"], {"id": id}, key, timeout)
        return _response

    async def welcome(
        self,
        *,
        id: int | None = None,
        needs_confirmation: bool | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> WelcomeRun:
        """Sends a mail to a member, and then counts a visit of the place `welcome`."""
        _response: WelcomeRun = await self._call(_METHODS["Welcome"], {"id": id, "needs_confirmation": needs_confirmation}, key, timeout)
        return _response

    async def get_welcome(
        self,
        *,
        run: int | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> WelcomeRun:
        """Returns a run of Welcome."""
        _response: WelcomeRun = await self._call(_METHODS["GetWelcome"], {"run": run}, key, timeout)
        return _response

    async def confirm(
        self,
        *,
        run: int | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> GoogleProtobufEmpty:
        """Lets a run of Welcome continue."""
        _response: GoogleProtobufEmpty = await self._call(_METHODS["Confirm"], {"run": run}, key, timeout)
        return _response

    async def subscribe(
        self,
        *,
        id: int | None = None,
        period: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> GoogleProtobufEmpty:
        """Bills a member at noon of each day, each Monday, or each last day of a month."""
        _response: GoogleProtobufEmpty = await self._call(_METHODS["Subscribe"], {"id": id, "period": period}, key, timeout)
        return _response

    async def get_account(
        self,
        *,
        period: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> Account:
        """Returns the bills of a period."""
        _response: Account = await self._call(_METHODS["GetAccount"], {"period": period}, key, timeout)
        return _response

    async def visit(
        self,
        *,
        name: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> GoogleProtobufEmpty:
        """Counts a visit."""
        _response: GoogleProtobufEmpty = await self._call(_METHODS["Visit"], {"name": name}, key, timeout)
        return _response

    async def get_visits(
        self,
        *,
        name: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> Visits:
        """Returns the visits of a place."""
        _response: Visits = await self._call(_METHODS["GetVisits"], {"name": name}, key, timeout)
        return _response

    async def update_offer(
        self,
        *,
        offer: Offer | None = None,
        update_mask: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> Offer:
        """Returns the offer, with the paths of the mask as its tags."""
        _response: Offer = await self._call(_METHODS["UpdateOffer"], {"offer": offer, "update_mask": update_mask}, key, timeout)
        return _response


class _AsyncPages:
    def __init__(self, client: _asynchronous.Client, timeout: float | None) -> None:
        self._client, self._timeout = client, timeout


class _AsyncItems:
    def __init__(self, client: _asynchronous.Client, timeout: float | None) -> None:
        self._client, self._timeout = client, timeout


class _AsyncQueries:
    def __init__(self, client: _asynchronous.Client, options: _watch.Options) -> None:
        self._client, self._options = client, options

    def get_member(
        self,
        *,
        id: int | None = None,
    ) -> _AsyncResults[Member]:
        """Returns a member."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["GetMember"], {"id": id})
        return self._client._follow(_query)

    def get_welcome(
        self,
        *,
        run: int | None = None,
    ) -> _AsyncResults[WelcomeRun]:
        """Returns a run of Welcome."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["GetWelcome"], {"run": run})
        return self._client._follow(_query)

    def get_account(
        self,
        *,
        period: str | None = None,
    ) -> _AsyncResults[Account]:
        """Returns the bills of a period."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["GetAccount"], {"period": period})
        return self._client._follow(_query)

    def get_visits(
        self,
        *,
        name: str | None = None,
    ) -> _AsyncResults[Visits]:
        """Returns the visits of a place."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["GetVisits"], {"name": name})
        return self._client._follow(_query)
