"""The clients of rental.v1.Rental, generated from its schema. Do not edit: run the command again.

    from rental_client import AsyncRentalClient, RentalClient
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
from ._calls import AddNoteRequest as AddNoteRequest
from ._calls import AddToolRequest as AddToolRequest
from ._calls import AddToolResponse as AddToolResponse
from ._calls import AddressTaken as AddressTaken
from ._calls import Charge as Charge
from ._calls import ChargeRepliedRequest as ChargeRepliedRequest
from ._calls import Clerk as Clerk
from ._calls import ConfirmRequest as ConfirmRequest
from ._calls import CountRequest as CountRequest
from ._calls import Counter as Counter
from ._calls import FindToolsRequest as FindToolsRequest
from ._calls import FindToolsResponse as FindToolsResponse
from ._calls import GetClerkRequest as GetClerkRequest
from ._calls import GetCounterRequest as GetCounterRequest
from ._calls import GetCustomerRequest as GetCustomerRequest
from ._calls import GetMeRequest as GetMeRequest
from ._calls import GetRentRequest as GetRentRequest
from ._calls import HireRequest as HireRequest
from ._calls import LeaveRequest as LeaveRequest
from ._calls import ListCountersRequest as ListCountersRequest
from ._calls import ListCountersResponse as ListCountersResponse
from ._calls import ListToolsRequest as ListToolsRequest
from ._calls import ListToolsResponse as ListToolsResponse
from ._calls import ListedTool as ListedTool
from ._calls import LogInRequest as LogInRequest
from ._calls import LogOutRequest as LogOutRequest
from ._calls import NameTaken as NameTaken
from ._calls import Offer as Offer
from ._calls import Password as Password
from ._calls import PayRequest as PayRequest
from ._calls import Power as Power
from ._calls import ProbeFlowRequest as ProbeFlowRequest
from ._calls import ProbeRequest as ProbeRequest
from ._calls import ProbeRun as ProbeRun
from ._calls import Profile as Profile
from ._calls import ReceiveNoticeRequest as ReceiveNoticeRequest
from ._calls import RemindRequest as RemindRequest
from ._calls import RentRequest as RentRequest
from ._calls import RentRun as RentRun
from ._calls import Report as Report
from ._calls import SendReminderRequest as SendReminderRequest
from ._calls import Session as Session
from ._calls import SignUpRequest as SignUpRequest
from ._calls import UpdateOfferRequest as UpdateOfferRequest
from ._calls import GoogleProtobufEmpty as GoogleProtobufEmpty
from ._calls import GoogleTypeMoney as GoogleTypeMoney

_Result = _typing.TypeVar("_Result")
_Results = _abc.Generator[_Result, None, None]
_AsyncResults = _abc.AsyncGenerator[_Result, None]

_METHODS: dict[str, _requests.Method] = {
    "SignUp": _requests.Method("SignUp", [{"body":"*","path":["/v1/customers"],"verb":"POST"}], False, SignUpRequest._FIELDS, Session),
    "LogIn": _requests.Method("LogIn", [{"body":"*","path":["/v1/logins"],"verb":"POST"}], False, LogInRequest._FIELDS, Session),
    "LogOut": _requests.Method("LogOut", [{"path":["/v1/logins"],"verb":"DELETE"}], False, LogOutRequest._FIELDS, GoogleProtobufEmpty),
    "GetMe": _requests.Method("GetMe", [{"path":["/v1/me"],"verb":"GET"}], True, GetMeRequest._FIELDS, Profile),
    "GetCustomer": _requests.Method("GetCustomer", [{"path":["/v1/customers/",{"field":["id"],"pattern":"*"}],"verb":"GET"}], True, GetCustomerRequest._FIELDS, Profile),
    "Leave": _requests.Method("Leave", [{"path":["/v1/customers/",{"field":["id"],"pattern":"*"}],"verb":"DELETE"}], False, LeaveRequest._FIELDS, GoogleProtobufEmpty),
    "Hire": _requests.Method("Hire", [{"body":"*","path":["/v1/clerks/",{"field":["id"],"pattern":"*"}],"verb":"PUT"}], False, HireRequest._FIELDS, GoogleProtobufEmpty),
    "GetClerk": _requests.Method("GetClerk", [{"path":["/v1/clerks/",{"field":["id"],"pattern":"*"}],"verb":"GET"}], True, GetClerkRequest._FIELDS, Clerk),
    "AddTool": _requests.Method("AddTool", [{"body":"*","path":["/v1/tools"],"verb":"POST"}], False, AddToolRequest._FIELDS, AddToolResponse),
    "ListTools": _requests.Method("ListTools", [{"path":["/v1/tools"],"verb":"GET"}], True, ListToolsRequest._FIELDS, ListToolsResponse),
    "FindTools": _requests.Method("FindTools", [{"path":["/v1/tags/",{"field":["tag"],"pattern":"*"},"/tools"],"verb":"GET"}], True, FindToolsRequest._FIELDS, FindToolsResponse),
    "UpdateOffer": _requests.Method("UpdateOffer", [{"body":"offer","path":["/v1/",{"field":["offer","name"],"pattern":"shops/*/offers/*"}],"verb":"PATCH"}], False, UpdateOfferRequest._FIELDS, Offer),
    "Count": _requests.Method("Count", [{"body":"*","path":["/v1/counters/",{"field":["name"],"pattern":"*"},":count"],"verb":"POST"}], False, CountRequest._FIELDS, Counter),
    "GetCounter": _requests.Method("GetCounter", [{"path":["/v1/counters/",{"field":["name"],"pattern":"*"}],"verb":"GET"}], True, GetCounterRequest._FIELDS, Counter),
    "ListCounters": _requests.Method("ListCounters", [{"path":["/v1/counters"],"verb":"GET"}], True, ListCountersRequest._FIELDS, ListCountersResponse),
    "AddNote": _requests.Method("AddNote", [{"body":"*","path":["/v1/notes"],"verb":"POST"}], False, AddNoteRequest._FIELDS, GoogleProtobufEmpty),
    "Remind": _requests.Method("Remind", [{"body":"*","path":["/v1/customers/",{"field":["customer"],"pattern":"*"},":remind"],"verb":"POST"}], False, RemindRequest._FIELDS, GoogleProtobufEmpty),
    "Pay": _requests.Method("Pay", [{"body":"*","path":["/v1/payments"],"verb":"POST"}], False, PayRequest._FIELDS, GoogleProtobufEmpty),
    "Rent": _requests.Method("Rent", [{"body":"*","path":["/v1/rentals"],"verb":"POST"}], False, RentRequest._FIELDS, RentRun),
    "GetRent": _requests.Method("GetRent", [{"path":["/v1/rentals/",{"field":["run"],"pattern":"*"}],"verb":"GET"}], True, GetRentRequest._FIELDS, RentRun),
    "Confirm": _requests.Method("Confirm", [{"body":"*","path":["/v1/rentals/",{"field":["run"],"pattern":"*"},":confirm"],"verb":"POST"}], False, ConfirmRequest._FIELDS, GoogleProtobufEmpty),
    "Probe": _requests.Method("Probe", [{"body":"*","path":["/v1/probes/",{"field":["part"],"pattern":"*"}],"verb":"POST"}], False, ProbeRequest._FIELDS, Report),
}


class RentalClient(_blocking.Client):
    """Calls rental.v1.Rental. Threads and forked processes can share a client.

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

    def list_tools(
        self,
        *,
        shelf: str | None = None,
        page_size: int | None = None,
        page_token: str | None = None,
    ) -> _Results[ListToolsResponse]:
        """Lists the tools of a shelf, the newest first."""
        _pager = _requests.Pager(_METHODS["ListTools"], {"shelf": shelf, "page_size": page_size, "page_token": page_token}, 100)
        return self._client._pages(_METHODS["ListTools"], _pager, self._timeout)

    def find_tools(
        self,
        *,
        tag: str | None = None,
        page_size: int | None = None,
        page_token: str | None = None,
    ) -> _Results[FindToolsResponse]:
        """Lists the tools with a tag, and adds up their fees."""
        _pager = _requests.Pager(_METHODS["FindTools"], {"tag": tag, "page_size": page_size, "page_token": page_token}, 100)
        return self._client._pages(_METHODS["FindTools"], _pager, self._timeout)

    def list_counters(
        self,
        *,
        page_size: int | None = None,
        page_token: str | None = None,
    ) -> _Results[ListCountersResponse]:
        """Lists the counters."""
        _pager = _requests.Pager(_METHODS["ListCounters"], {"page_size": page_size, "page_token": page_token}, 100)
        return self._client._pages(_METHODS["ListCounters"], _pager, self._timeout)


class _Items:
    def __init__(self, client: _blocking.Client, timeout: float | None) -> None:
        self._client, self._timeout = client, timeout

    def list_tools(
        self,
        *,
        shelf: str | None = None,
        page_size: int | None = None,
        page_token: str | None = None,
    ) -> _Results[ListedTool]:
        """Lists the tools of a shelf, the newest first."""
        _pager = _requests.Pager(_METHODS["ListTools"], {"shelf": shelf, "page_size": page_size, "page_token": page_token}, 100)
        return (item for page in self._client._pages(_METHODS["ListTools"], _pager, self._timeout) for item in page.tools)

    def find_tools(
        self,
        *,
        tag: str | None = None,
        page_size: int | None = None,
        page_token: str | None = None,
    ) -> _Results[ListedTool]:
        """Lists the tools with a tag, and adds up their fees."""
        _pager = _requests.Pager(_METHODS["FindTools"], {"tag": tag, "page_size": page_size, "page_token": page_token}, 100)
        return (item for page in self._client._pages(_METHODS["FindTools"], _pager, self._timeout) for item in page.tools)

    def list_counters(
        self,
        *,
        page_size: int | None = None,
        page_token: str | None = None,
    ) -> _Results[Counter]:
        """Lists the counters."""
        _pager = _requests.Pager(_METHODS["ListCounters"], {"page_size": page_size, "page_token": page_token}, 100)
        return (item for page in self._client._pages(_METHODS["ListCounters"], _pager, self._timeout) for item in page.counters)


class _Queries:
    def __init__(self, client: _blocking.Client, options: _watch.Options) -> None:
        self._client, self._options = client, options

    def get_me(
        self,
    ) -> _Results[Profile]:
        """Returns the customer that has logged in."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["GetMe"], {})
        return self._client._follow(_query)

    def get_customer(
        self,
        *,
        id: int | None = None,
    ) -> _Results[Profile]:
        """Returns a customer."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["GetCustomer"], {"id": id})
        return self._client._follow(_query)

    def get_clerk(
        self,
        *,
        id: int | None = None,
    ) -> _Results[Clerk]:
        """Returns a clerk."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["GetClerk"], {"id": id})
        return self._client._follow(_query)

    def list_tools(
        self,
        *,
        shelf: str | None = None,
        page_size: int | None = None,
        page_token: str | None = None,
    ) -> _Results[ListToolsResponse]:
        """Lists the tools of a shelf, the newest first."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["ListTools"], {"shelf": shelf, "page_size": page_size, "page_token": page_token})
        return self._client._follow(_query)

    def find_tools(
        self,
        *,
        tag: str | None = None,
        page_size: int | None = None,
        page_token: str | None = None,
    ) -> _Results[FindToolsResponse]:
        """Lists the tools with a tag, and adds up their fees."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["FindTools"], {"tag": tag, "page_size": page_size, "page_token": page_token})
        return self._client._follow(_query)

    def get_counter(
        self,
        *,
        name: str | None = None,
    ) -> _Results[Counter]:
        """Returns a counter."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["GetCounter"], {"name": name})
        return self._client._follow(_query)

    def list_counters(
        self,
        *,
        page_size: int | None = None,
        page_token: str | None = None,
    ) -> _Results[ListCountersResponse]:
        """Lists the counters."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["ListCounters"], {"page_size": page_size, "page_token": page_token})
        return self._client._follow(_query)

    def get_rent(
        self,
        *,
        run: int | None = None,
    ) -> _Results[RentRun]:
        """Returns a run of Rent."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["GetRent"], {"run": run})
        return self._client._follow(_query)


class AsyncRentalClient(_asynchronous.Client):
    """Calls rental.v1.Rental. Use a client in one event loop, with `async with`.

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
        password: str | None = None,
        prepared: Password | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> Session:
        """Adds a customer with an unused address, and logs that customer in."""
        _response: Session = await self._call(_METHODS["SignUp"], {"email": email, "password": password, "prepared": prepared}, key, timeout)
        return _response

    async def log_in(
        self,
        *,
        email: str | None = None,
        password: str | None = None,
        prepared: Password | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> Session:
        """Logs a customer in."""
        _response: Session = await self._call(_METHODS["LogIn"], {"email": email, "password": password, "prepared": prepared}, key, timeout)
        return _response

    async def log_out(
        self,
        *,
        key: str | None = None,
        timeout: float | None = None,
    ) -> GoogleProtobufEmpty:
        """Ends the login of the caller."""
        _response: GoogleProtobufEmpty = await self._call(_METHODS["LogOut"], {}, key, timeout)
        return _response

    async def get_me(
        self,
        *,
        key: str | None = None,
        timeout: float | None = None,
    ) -> Profile:
        """Returns the customer that has logged in."""
        _response: Profile = await self._call(_METHODS["GetMe"], {}, key, timeout)
        return _response

    async def get_customer(
        self,
        *,
        id: int | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> Profile:
        """Returns a customer."""
        _response: Profile = await self._call(_METHODS["GetCustomer"], {"id": id}, key, timeout)
        return _response

    async def leave(
        self,
        *,
        id: int | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> GoogleProtobufEmpty:
        """Erases a customer."""
        _response: GoogleProtobufEmpty = await self._call(_METHODS["Leave"], {"id": id}, key, timeout)
        return _response

    async def hire(
        self,
        *,
        id: int | None = None,
        name: str | None = None,
        photo: bytes | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> GoogleProtobufEmpty:
        """Adds a clerk. Clerks have their own ids."""
        _response: GoogleProtobufEmpty = await self._call(_METHODS["Hire"], {"id": id, "name": name, "photo": photo}, key, timeout)
        return _response

    async def get_clerk(
        self,
        *,
        id: int | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> Clerk:
        """Returns a clerk."""
        _response: Clerk = await self._call(_METHODS["GetClerk"], {"id": id}, key, timeout)
        return _response

    async def add_tool(
        self,
        *,
        name: str | None = None,
        shelf: str | None = None,
        cents: int | None = None,
        tags: list[str] | None = None,
        power: Power | None = None,
        checked_at: datetime | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> AddToolResponse:
        """Adds a tool with an unused name."""
        _response: AddToolResponse = await self._call(_METHODS["AddTool"], {"name": name, "shelf": shelf, "cents": cents, "tags": tags, "power": power, "checked_at": checked_at}, key, timeout)
        return _response

    async def list_tools(
        self,
        *,
        shelf: str | None = None,
        page_size: int | None = None,
        page_token: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> ListToolsResponse:
        """Lists the tools of a shelf, the newest first."""
        _response: ListToolsResponse = await self._call(_METHODS["ListTools"], {"shelf": shelf, "page_size": page_size, "page_token": page_token}, key, timeout)
        return _response

    async def find_tools(
        self,
        *,
        tag: str | None = None,
        page_size: int | None = None,
        page_token: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> FindToolsResponse:
        """Lists the tools with a tag, and adds up their fees."""
        _response: FindToolsResponse = await self._call(_METHODS["FindTools"], {"tag": tag, "page_size": page_size, "page_token": page_token}, key, timeout)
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

    async def list_counters(
        self,
        *,
        page_size: int | None = None,
        page_token: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> ListCountersResponse:
        """Lists the counters."""
        _response: ListCountersResponse = await self._call(_METHODS["ListCounters"], {"page_size": page_size, "page_token": page_token}, key, timeout)
        return _response

    async def add_note(
        self,
        *,
        text: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> GoogleProtobufEmpty:
        """Stores a note of the caller."""
        _response: GoogleProtobufEmpty = await self._call(_METHODS["AddNote"], {"text": text}, key, timeout)
        return _response

    async def remind(
        self,
        *,
        customer: int | None = None,
        topic: str | None = None,
        delay: timedelta | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> GoogleProtobufEmpty:
        """Sets the one reminder of a customer: after a delay, or else at noon of each last day of a month."""
        _response: GoogleProtobufEmpty = await self._call(_METHODS["Remind"], {"customer": customer, "topic": topic, "delay": delay}, key, timeout)
        return _response

    async def pay(
        self,
        *,
        amount: int | None = None,
        card: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> GoogleProtobufEmpty:
        """Charges a card."""
        _response: GoogleProtobufEmpty = await self._call(_METHODS["Pay"], {"amount": amount, "card": card}, key, timeout)
        return _response

    async def rent(
        self,
        *,
        customer: int | None = None,
        needs_confirmation: bool | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> RentRun:
        """Sends a mail to a customer, and counts the outcome."""
        _response: RentRun = await self._call(_METHODS["Rent"], {"customer": customer, "needs_confirmation": needs_confirmation}, key, timeout)
        return _response

    async def get_rent(
        self,
        *,
        run: int | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> RentRun:
        """Returns a run of Rent."""
        _response: RentRun = await self._call(_METHODS["GetRent"], {"run": run}, key, timeout)
        return _response

    async def confirm(
        self,
        *,
        run: int | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> GoogleProtobufEmpty:
        """Lets a run continue."""
        _response: GoogleProtobufEmpty = await self._call(_METHODS["Confirm"], {"run": run}, key, timeout)
        return _response

    async def probe(
        self,
        *,
        part: str | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> Report:
        """Uses a part of the API that no other feature needs."""
        _response: Report = await self._call(_METHODS["Probe"], {"part": part}, key, timeout)
        return _response


class _AsyncPages:
    def __init__(self, client: _asynchronous.Client, timeout: float | None) -> None:
        self._client, self._timeout = client, timeout

    def list_tools(
        self,
        *,
        shelf: str | None = None,
        page_size: int | None = None,
        page_token: str | None = None,
    ) -> _AsyncResults[ListToolsResponse]:
        """Lists the tools of a shelf, the newest first."""
        _pager = _requests.Pager(_METHODS["ListTools"], {"shelf": shelf, "page_size": page_size, "page_token": page_token}, 100)
        return self._client._pages(_METHODS["ListTools"], _pager, self._timeout)

    def find_tools(
        self,
        *,
        tag: str | None = None,
        page_size: int | None = None,
        page_token: str | None = None,
    ) -> _AsyncResults[FindToolsResponse]:
        """Lists the tools with a tag, and adds up their fees."""
        _pager = _requests.Pager(_METHODS["FindTools"], {"tag": tag, "page_size": page_size, "page_token": page_token}, 100)
        return self._client._pages(_METHODS["FindTools"], _pager, self._timeout)

    def list_counters(
        self,
        *,
        page_size: int | None = None,
        page_token: str | None = None,
    ) -> _AsyncResults[ListCountersResponse]:
        """Lists the counters."""
        _pager = _requests.Pager(_METHODS["ListCounters"], {"page_size": page_size, "page_token": page_token}, 100)
        return self._client._pages(_METHODS["ListCounters"], _pager, self._timeout)


class _AsyncItems:
    def __init__(self, client: _asynchronous.Client, timeout: float | None) -> None:
        self._client, self._timeout = client, timeout

    def list_tools(
        self,
        *,
        shelf: str | None = None,
        page_size: int | None = None,
        page_token: str | None = None,
    ) -> _AsyncResults[ListedTool]:
        """Lists the tools of a shelf, the newest first."""
        _pager = _requests.Pager(_METHODS["ListTools"], {"shelf": shelf, "page_size": page_size, "page_token": page_token}, 100)
        return (item async for page in self._client._pages(_METHODS["ListTools"], _pager, self._timeout) for item in page.tools)

    def find_tools(
        self,
        *,
        tag: str | None = None,
        page_size: int | None = None,
        page_token: str | None = None,
    ) -> _AsyncResults[ListedTool]:
        """Lists the tools with a tag, and adds up their fees."""
        _pager = _requests.Pager(_METHODS["FindTools"], {"tag": tag, "page_size": page_size, "page_token": page_token}, 100)
        return (item async for page in self._client._pages(_METHODS["FindTools"], _pager, self._timeout) for item in page.tools)

    def list_counters(
        self,
        *,
        page_size: int | None = None,
        page_token: str | None = None,
    ) -> _AsyncResults[Counter]:
        """Lists the counters."""
        _pager = _requests.Pager(_METHODS["ListCounters"], {"page_size": page_size, "page_token": page_token}, 100)
        return (item async for page in self._client._pages(_METHODS["ListCounters"], _pager, self._timeout) for item in page.counters)


class _AsyncQueries:
    def __init__(self, client: _asynchronous.Client, options: _watch.Options) -> None:
        self._client, self._options = client, options

    def get_me(
        self,
    ) -> _AsyncResults[Profile]:
        """Returns the customer that has logged in."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["GetMe"], {})
        return self._client._follow(_query)

    def get_customer(
        self,
        *,
        id: int | None = None,
    ) -> _AsyncResults[Profile]:
        """Returns a customer."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["GetCustomer"], {"id": id})
        return self._client._follow(_query)

    def get_clerk(
        self,
        *,
        id: int | None = None,
    ) -> _AsyncResults[Clerk]:
        """Returns a clerk."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["GetClerk"], {"id": id})
        return self._client._follow(_query)

    def list_tools(
        self,
        *,
        shelf: str | None = None,
        page_size: int | None = None,
        page_token: str | None = None,
    ) -> _AsyncResults[ListToolsResponse]:
        """Lists the tools of a shelf, the newest first."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["ListTools"], {"shelf": shelf, "page_size": page_size, "page_token": page_token})
        return self._client._follow(_query)

    def find_tools(
        self,
        *,
        tag: str | None = None,
        page_size: int | None = None,
        page_token: str | None = None,
    ) -> _AsyncResults[FindToolsResponse]:
        """Lists the tools with a tag, and adds up their fees."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["FindTools"], {"tag": tag, "page_size": page_size, "page_token": page_token})
        return self._client._follow(_query)

    def get_counter(
        self,
        *,
        name: str | None = None,
    ) -> _AsyncResults[Counter]:
        """Returns a counter."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["GetCounter"], {"name": name})
        return self._client._follow(_query)

    def list_counters(
        self,
        *,
        page_size: int | None = None,
        page_token: str | None = None,
    ) -> _AsyncResults[ListCountersResponse]:
        """Lists the counters."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["ListCounters"], {"page_size": page_size, "page_token": page_token})
        return self._client._follow(_query)

    def get_rent(
        self,
        *,
        run: int | None = None,
    ) -> _AsyncResults[RentRun]:
        """Returns a run of Rent."""
        _query = _watch.QueryWatch(self._client._settings, self._options, _METHODS["GetRent"], {"run": run})
        return self._client._follow(_query)
