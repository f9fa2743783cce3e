%% The actors of `troupe_savina` as gen_servers. The tag of a server's state is its role. Needs OTP 25.
-module(troupe_savina_otp).
-behaviour(gen_server).
-export([start/1, call/2, cast/2, transfers/3, children/2]).
-export([init/1, handle_call/3, handle_cast/2]).
-import(troupe_savina, [transfer/1, holders/2, hold/3]).

-define(TIMEOUT, 5000).

start(State) -> {ok, Server} = gen_server:start(?MODULE, State, []), Server.

call(Server, Request) -> gen_server:call(Server, Request, ?TIMEOUT).

cast(Server, Message) -> gen_server:cast(Server, Message).

transfers(Accounts, InFlight, N) -> teller(Accounts, InFlight, gen_server:reqids_new(), 0, 0, N).

teller(_, _, _, _, N, N) -> N;
teller(Accounts, InFlight, Requests, Started, Completed, N) when Started < N, Started - Completed < InFlight ->
    {From, To, Amount} = transfer(Started),
    More = gen_server:send_request(element(From, Accounts), {transfer, element(To, Accounts), Amount}, Started, Requests),
    teller(Accounts, InFlight, More, Started + 1, Completed, N);
teller(Accounts, InFlight, Requests, Started, Completed, N) ->
    {{reply, ok}, _, Rest} = gen_server:receive_response(Requests, ?TIMEOUT, true),
    teller(Accounts, InFlight, Rest, Started, Completed + 1, N).

children(M, N) ->
    First = compute(M),
    Second = compute(N),
    {reply, A} = gen_server:receive_response(First, ?TIMEOUT),
    {reply, B} = gen_server:receive_response(Second, ?TIMEOUT),
    A + B.

compute(N) ->
    {ok, Child} = gen_server:start_link(?MODULE, fibonacci, []),
    gen_server:send_request(Child, {compute, N}).

init({buffer, Capacity}) -> {ok, {buffer, Capacity, queue:new(), queue:new()}};
init(State) -> {ok, State}.

handle_call({transfer, To, Amount}, _, {account, Balance}) ->
    {reply, call(To, {deposit, Amount}), {account, Balance - Amount}};
handle_call({deposit, Amount}, _, {account, Balance}) -> {reply, ok, {account, Balance + Amount}};
handle_call(balance, _, {account, Balance} = State) -> {reply, Balance, State};

handle_call({take, Seat}, _, {arbitrator, Forks, Meals} = State) ->
    case holders(Forks, Seat) of
        {free, free} -> {reply, true, {arbitrator, hold(Forks, Seat, Seat), Meals}};
        _ -> {reply, false, State}
    end;
handle_call(meals, _, {arbitrator, _, Meals} = State) -> {reply, Meals, State};

%% Producers wait while the buffer is full, and consumers while it is empty, so one queue serves both.
handle_call({put, Item}, From, {buffer, 0, Items, Waiting}) ->
    {noreply, {buffer, 0, Items, queue:in({From, Item}, Waiting)}};
handle_call({put, Item}, _, {buffer, Free, Items, Waiting}) ->
    case queue:out(Waiting) of
        {empty, _} -> {reply, ok, {buffer, Free - 1, queue:in(Item, Items), Waiting}};
        {{value, Consumer}, Others} -> gen_server:reply(Consumer, Item), {reply, ok, {buffer, Free, Items, Others}}
    end;
handle_call(take, From, {buffer, Free, Items, Waiting}) ->
    case queue:out(Items) of
        {empty, _} -> {noreply, {buffer, Free, Items, queue:in(From, Waiting)}};
        {{value, Item}, Rest} -> {reply, Item, refill(Free, Rest, queue:out(Waiting))}
    end;

handle_call({compute, N}, _, fibonacci) when N =< 2 -> {stop, normal, 1, fibonacci};
handle_call({compute, N}, _, fibonacci) -> {stop, normal, children(N - 1, N - 2), fibonacci}.

handle_cast({release, Seat}, {arbitrator, Forks, Meals}) ->
    {Seat, Seat} = holders(Forks, Seat),
    {noreply, {arbitrator, hold(Forks, Seat, free), Meals + 1}}.

refill(Free, Items, {empty, Waiting}) -> {buffer, Free + 1, Items, Waiting};
refill(Free, Items, {{value, {Producer, Item}}, Others}) ->
    gen_server:reply(Producer, ok),
    {buffer, Free, queue:in(Item, Items), Others}.
