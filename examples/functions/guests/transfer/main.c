// The method Transfer of the ledger, with the same checks as services/ledger/src/money.rs.
// The implementation in the service handles holds and repeated ids.
#include "schema.h"

static void require_ordinary(ob_bytes account) {
    if (account.length > 0 && account.data[0] == '@') {
        refuse_ReservedAccount((ReservedAccount){.account = account});
    }
}

static void read_account(ob_bytes id, Account *account) {
    if (!accounts_get(id, account)) refuse_UnknownAccount((UnknownAccount){.account = id});
}

OB_METHOD(Transfer, const TransferRequest *request, TransferResponse *response) {
    ob_bytes id = request->id, from = request->from, to = request->to;
    int64_t amount = request->amount;
    TransferRecord earlier;
    if (request->hold || transfers_get(id, &earlier)) ob_builtin();

    require_ordinary(from);
    require_ordinary(to);
    if (ob_equal(from, to)) refuse_SameAccount((SameAccount){.transfer = id});
    Account payer, payee;
    read_account(from, &payer);
    read_account(to, &payee);
    if (!ob_equal(payer.currency, payee.currency)) {
        refuse_CurrenciesDiffer(
            (CurrenciesDiffer){.transfer = id, .from = payer.currency, .to = payee.currency});
    }
    int64_t available, remains, sum;
    if (__builtin_sub_overflow(payer.balance, payer.held, &available) ||
        __builtin_sub_overflow(available, amount, &remains) ||
        __builtin_add_overflow(payer.held, amount, &sum) ||
        __builtin_add_overflow(payee.balance, amount, &sum)) {
        refuse_BalanceTooLarge((BalanceTooLarge){.transfer = id});
    }
    if (remains < 0 && !payer.may_be_negative) {
        refuse_NotEnoughMoney((NotEnoughMoney){
            .transfer = id, .account = from, .available = available, .wanted = amount});
    }
    record_Transferred(
        (Transferred){.id = id, .from = from, .to = to, .amount = amount, .note = request->note});
    response->at = ob_now();
}
