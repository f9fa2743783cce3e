%% The programs of the savina suite, with the sizes of workloads/savina.ts. The VM places the processes.
%% A wrong result fails a match, or makes the handled count differ from the sent one.
-module(troupe_savina).
-export([workload/3, transfer/1, holders/2, hold/3]).
%% The actors, as plain processes. `troupe_savina_otp` exports the same functions.
-export([start/1, call/2, cast/2, transfers/3, children/2]).
-import(troupe_peer, [timed/2]).

-define(ACCOUNTS, 1000).
-define(TRANSFERS_IN_FLIGHT, 1000).
-define(PHILOSOPHERS, 20).
-define(CAPACITY, 50).
-define(PRODUCERS, 40).
-define(FIBONACCI, 18).
-define(FIBONACCI_ACTORS, 5167).
-define(QUEENS, 10).
-define(SOLUTIONS, 724).
-define(SOLVERS, 20).
-define(SPLIT_ROWS, 4).

workload("bank", N, M) ->
    Accounts = [M:start({account, 0}) || _ <- lists:seq(1, ?ACCOUNTS)],
    Result = timed(N, fun() -> M:transfers(list_to_tuple(Accounts), ?TRANSFERS_IN_FLIGHT, N) end),
    Expected = balances(N),
    Expected = [M:call(A, balance) || A <- Accounts],
    stop(Accounts, Result);
workload("philosophers", N, M) ->
    Each = ceil(N / ?PHILOSOPHERS),
    Arbitrator = M:start({arbitrator, erlang:make_tuple(?PHILOSOPHERS, free), 0}),
    stop([Arbitrator], timed(Each * ?PHILOSOPHERS, fun() ->
        lists:max(all([fun() -> dine(M, Arbitrator, Seat, Each) end || Seat <- lists:seq(1, ?PHILOSOPHERS)]))
    end));
workload("bounded-buffer", N, M) ->
    Each = ceil(N / ?PRODUCERS),
    Buffer = M:start({buffer, ?CAPACITY}),
    Pair = [fun() -> consume(M, Buffer, Each, 0, 0) end, fun() -> produce(M, Buffer, Each) end],
    stop([Buffer], timed(Each * ?PRODUCERS, fun() ->
        Results = all(lists:append(lists:duplicate(?PRODUCERS, Pair))),
        Expected = ?PRODUCERS * Each * (Each + 1) div 2,
        Expected = lists:sum([Sum || {_, Sum} <- Results]),
        lists:sum([Items || {Items, _} <- Results])
    end));
workload("fibonacci", N, M) ->
    in_rounds(N, 2 * ?FIBONACCI_ACTORS, fun() -> 2 * M:children(?FIBONACCI, ?FIBONACCI) - 2 end);
workload("n-queens", N, ?MODULE) ->
    Solvers = [spawn(fun solver/0) || _ <- lists:seq(1, ?SOLVERS)],
    stop(Solvers, in_rounds(N, ?SOLUTIONS, fun() -> master(list_to_tuple(Solvers), [[]], 0, 0, 0) end)).

start({account, Balance}) -> spawn(fun() -> account(Balance) end);
start({arbitrator, Forks, Meals}) -> spawn(fun() -> arbitrator(Forks, Meals) end);
start({buffer, ?CAPACITY}) -> spawn(fun() -> buffer(queue:new(), 0) end).

call(Process, Request) -> troupe_peer:call(Process, Request).

cast(Process, Message) -> Process ! Message.

%% ---- bank transactions

transfer(N) ->
    From = N * 37 rem (?ACCOUNTS * 8 div 10),
    {From + 1, From + 2 + N * 101 rem (?ACCOUNTS - From - 1), 1 + N rem 100}.

transfers(Accounts, ?TRANSFERS_IN_FLIGHT, N) -> teller(Accounts, 0, 0, N).

teller(_, _, N, N) -> N;
teller(Accounts, Started, Completed, N) when Started < N, Started - Completed < ?TRANSFERS_IN_FLIGHT ->
    {From, To, Amount} = transfer(Started),
    element(From, Accounts) ! {transfer, element(To, Accounts), Amount, self()},
    teller(Accounts, Started + 1, Completed, N);
teller(Accounts, Started, Completed, N) ->
    receive transferred -> teller(Accounts, Started, Completed + 1, N) end.

account(Balance) ->
    receive
        {transfer, To, Amount, Teller} ->
            ok = call(To, {deposit, Amount}),
            Teller ! transferred,
            account(Balance - Amount);
        {{deposit, Amount}, From, Ref} -> From ! {Ref, ok}, account(Balance + Amount);
        {balance, From, Ref} -> From ! {Ref, Balance}, account(Balance)
    end.

balances(N) ->
    Balances = counters:new(?ACCOUNTS, []),
    lists:foreach(fun(I) ->
        {From, To, Amount} = transfer(I),
        counters:sub(Balances, From, Amount),
        counters:add(Balances, To, Amount)
    end, lists:seq(0, N - 1)),
    [counters:get(Balances, I) || I <- lists:seq(1, ?ACCOUNTS)].

%% ---- dining philosophers

dine(M, Arbitrator, _, 0) -> M:call(Arbitrator, meals);
dine(M, Arbitrator, Seat, Left) ->
    case M:call(Arbitrator, {take, Seat}) of
        true -> M:cast(Arbitrator, {release, Seat}), dine(M, Arbitrator, Seat, Left - 1);
        false -> dine(M, Arbitrator, Seat, Left)
    end.

arbitrator(Forks, Meals) ->
    receive
        {{take, Seat}, From, Ref} ->
            case holders(Forks, Seat) of
                {free, free} -> From ! {Ref, true}, arbitrator(hold(Forks, Seat, Seat), Meals);
                _ -> From ! {Ref, false}, arbitrator(Forks, Meals)
            end;
        {release, Seat} ->
            {Seat, Seat} = holders(Forks, Seat),
            arbitrator(hold(Forks, Seat, free), Meals + 1);
        {meals, From, Ref} -> From ! {Ref, Meals}, arbitrator(Forks, Meals)
    end.

holders(Forks, Seat) -> {element(Seat, Forks), element(Seat rem ?PHILOSOPHERS + 1, Forks)}.

hold(Forks, Seat, Holder) -> setelement(Seat, setelement(Seat rem ?PHILOSOPHERS + 1, Forks, Holder), Holder).

%% ---- bounded buffer

buffer(Items, Size) ->
    receive
        {{put, Item}, From, Ref} when Size < ?CAPACITY -> From ! {Ref, ok}, buffer(queue:in(Item, Items), Size + 1);
        {take, From, Ref} when Size > 0 ->
            {{value, Item}, Rest} = queue:out(Items),
            From ! {Ref, Item},
            buffer(Rest, Size - 1)
    end.

produce(_, _, 0) -> done;
produce(M, Buffer, Item) -> ok = M:call(Buffer, {put, Item}), produce(M, Buffer, Item - 1).

consume(_, _, N, N, Sum) -> {N, Sum};
consume(M, Buffer, N, Items, Sum) -> consume(M, Buffer, N, Items + 1, Sum + M:call(Buffer, take)).

%% ---- Fibonacci

fibonacci() ->
    receive
        {compute, N, Parent} when N =< 2 -> Parent ! {result, 1};
        {compute, N, Parent} -> Parent ! {result, children(N - 1, N - 2)}
    end.

children(M, N) ->
    spawn_link(fun fibonacci/0) ! {compute, M, self()},
    spawn_link(fun fibonacci/0) ! {compute, N, self()},
    receive {result, A} -> receive {result, B} -> A + B end end.

%% ---- N-queens: a board lists the columns of its queens, latest first

master(_, [], Sent, Sent, Solutions) -> Solutions;
master(Solvers, [Board | Boards], Sent, Answered, Solutions) ->
    element(Sent rem ?SOLVERS + 1, Solvers) ! {Board, self()},
    master(Solvers, Boards, Sent + 1, Answered, Solutions);
master(Solvers, [], Sent, Answered, Solutions) ->
    receive
        {boards, Boards} -> master(Solvers, Boards, Sent, Answered + 1, Solutions);
        {solutions, Count} -> master(Solvers, [], Sent, Answered + 1, Solutions + Count)
    end.

solver() ->
    receive
        {Board, Master} when length(Board) =:= ?SPLIT_ROWS -> Master ! {solutions, solve(Board, ?SPLIT_ROWS, 1, 0)};
        {Board, Master} -> Master ! {boards, [[C | Board] || C <- lists:seq(1, ?QUEENS), is_safe(Board, C, 1)]}
    end,
    solver().

solve(_, ?QUEENS, _, Count) -> Count + 1;
solve(_, _, Column, Count) when Column > ?QUEENS -> Count;
solve(Board, Rows, Column, Count) ->
    case is_safe(Board, Column, 1) of
        true -> solve(Board, Rows, Column + 1, solve([Column | Board], Rows + 1, 1, Count));
        false -> solve(Board, Rows, Column + 1, Count)
    end.

is_safe([], _, _) -> true;
is_safe([Other | _], Column, Distance) when Other =:= Column; Other - Column =:= Distance; Column - Other =:= Distance -> false;
is_safe([_ | Rest], Column, Distance) -> is_safe(Rest, Column, Distance + 1).

%% ---- shared

%% Runs each function in a process of its own, and returns the results in any order.
all(Works) ->
    Me = self(),
    [spawn_link(fun() -> Me ! {finished, Work()} end) || Work <- Works],
    [receive {finished, Result} -> Result end || _ <- Works].

in_rounds(N, Expected, Program) ->
    Rounds = ceil(N / Expected),
    timed(Rounds * Expected, fun() -> lists:sum([Program() || _ <- lists:seq(1, Rounds)]) end).

stop(Processes, Result) ->
    [exit(P, kill) || P <- Processes],
    Result.
