//! Contains the texts of the pages about the journal, in English and Chinese.

use crate::console::view::View;
use crate::console::words::words;

words! {
    // The list of entries
    about: "Who has changed what, and what has happened on this server." / "谁修改了什么，以及此节点上发生过什么。";
    size_of: "The journal uses {} of at most {}." / "已用 {}，上限 {}。";
    recent: "Recent events" / "最近事件";
    at_address: "What has happened at this address" / "此地址的事件记录";
    nothing_recent: "Nothing has happened recently." / "最近没有事件。";
    instance_address: "Instance address" / "实例地址";
    view_all: "View all" / "查看全部";
    name_contains: "Name contains" / "名称包含";
    user: "User" / "用户";
    kind: "Kind" / "类型";
    all_kinds: "All kinds" / "全部类型";
    in_namespace: "In namespace" / "所在命名空间";
    all_namespaces: "All namespaces" / "全部命名空间";
    from: "From" / "从";
    to: "To" / "到";
    time: "Time" / "时间";
    name: "Name" / "名称";
    change: "Change" / "变更";
    details: "Details" / "详情";
    author: "Author" / "来源";
    by_user: "by {}" / "操作人：{}";
    event: "{} {}" / "{}{}";
    comma: ", " / "，";
    moved_to: "Its provider seems to have moved to" / "提供者似乎已迁移到";
    no_entries: "No entry matches." / "没有符合条件的记录。";
    kept_from: "The journal only reaches back to" / "事件记录最早只到";
    newest: "Newest" / "最新";
    older: "Older" / "更早的记录";
    in_memory: "The journal is only in memory, because its file can't be written." / "事件记录文件无法写入，目前只保存在内存中。";
    undelivered: "Notifications don't reach their receiver." / "通知无法送达接收方。";
    unmatched: "A setting names a namespace that doesn't exist." / "配置项中的命名空间不存在。";
    undelivered_hint: "They will be sent again. For the reason, see the log or run" / "稍后会重试。原因见日志，或运行";

    // Kinds
    instance: "instance" / "实例";
    service: "service" / "服务";
    configuration: "configuration" / "配置";
    value: "value" / "变量";
    namespace: "namespace" / "命名空间";
    account: "account" / "账号";
    switch: "switches" / "开关";
    node: "server" / "节点";
    outage: "outage" / "服务中断";
    incident: "incident" / "服务异常";
    miss: "failed lookup" / "查找失败";
    trouble: "node alert" / "节点告警";

    // Actions
    registered: "registered" / "已注册";
    unhealthy: "unhealthy" / "不健康";
    recovered: "recovered" / "已恢复";
    drained: "taken offline" / "已下线";
    enabled: "put online" / "已上线";
    expired: "expired" / "已过期";
    deregistered: "deregistered" / "已注销";
    created: "created" / "已创建";
    updated: "updated" / "已更新";
    removed: "removed" / "已删除";
    started: "started" / "已启动";
    stopped: "stopped" / "已停止";
    unfit: "not ready" / "未就绪";
    fit: "ready again" / "恢复就绪";
    gap: "not recorded" / "无记录";
    began: "began" / "开始";
    ended: "ended" / "结束";
    dismissed: "dismissed" / "已忽略";
    requested: "not found" / "未找到";

    // Causes
    by_request: "it was deregistered or taken offline" / "已注销或下线";
    by_mark: "it was marked as unhealthy" / "已被标记为不健康";
    by_beat: "heartbeat received" / "收到心跳";
    by_silence: "its client stopped responding" / "客户端无心跳";
    by_death: "its process has ended" / "进程已退出";
    by_check: "found by a health check" / "由健康检查发现";
    by_peer: "replicated by another server" / "由其他节点通知";
    was_empty: "it was empty" / "服务为空";
    from_store: "recorded afterwards, from the store" / "事后根据存储补记";
    by_downtime: "the server was down" / "节点未运行";
    by_flood: "too many changes at once" / "短时间内变更过多";
    by_room: "the journal was full" / "事件记录空间不足";
    by_clock: "the clock was set" / "系统时钟被调整";
    by_age: "a day has passed" / "已超过一天";

    // Misses
    misses: "Asked for, but not found" / "请求的名称不存在";
    asked_by: "requested by" / "请求来自";
    open_refused: "Open the configuration" / "查看该配置";
    exists_instead: "Open the similar one" / "查看已有的那一个";

    // Incidents
    down: "no usable instance" / "无可用实例";
    unstable: "unstable" / "不稳定";
    reduced: "reduced" / "实例不足";
    crashing_since: "Recent crashes: {}. Crashing since" / "最近异常退出 {} 次，开始于";
    reduced_since: "Only {} of {} instances since" / "{1} 个实例只剩 {0} 个，开始于";
    vanishing_since: "Recent losses of the last instance: {}. Unstable since" / "最近 {} 次失去最后一个可用实例，开始于";
    below_since: "Only {} of {} needed instances since" / "至少需要 {1} 个实例，只有 {0} 个可用，开始于";
    first_instance: "First to fail:" / "第一个出问题的实例：";
    suspect: "Possible cause, {} earlier:" / "可疑变更（{}前）：";
    published: "published" / "已发布";
    unusable_since: "No usable instance since" / "无可用实例，开始于";
    wanted_since: "No usable instance. Expected since" / "无可用实例，等待开始于";
    last_instance: "Last instance:" / "最后一个实例：";
    waiting: "Subscribers waiting: {}" / "等待中的订阅者：{}";
    dismiss: "Dismiss" / "忽略";

    // The timeline
    five_minutes: "5 min" / "5 分钟";
    one_hour: "1 h" / "1 小时";
    one_day: "1 d" / "1 天";
    one_week: "7 d" / "7 天";
    one_month: "30 d" / "30 天";
    click_hint: "Click a time to see the instances at that moment." / "点击某个时刻，查看当时的实例列表。";
    earlier: "Earlier" / "向前";
    later: "Later" / "向后";
    now: "Back to now" / "回到现在";
    starts: "Server starts" / "节点启动";
    publications: "Publications" / "配置发布";
    healthy: "healthy" / "健康";
    gone: "gone" / "不存在";
    no_instances: "No instances" / "没有实例";
    some_bars: "The {} most recently changed of {} instances" / "共 {1} 个实例，显示最近变更的 {0} 个";
    list_at: "Instances at" / "实例列表，时刻";
    in_gap: "The list is not known. The journal has a gap:" / "当时的列表未知，这段时间没有记录：";
    cluster: "Cluster" / "集群";
    state: "State" / "状态";
    weight: "Weight" / "权重";
}

/// Returns the texts in the language of the page.
pub(super) fn of(view: &View) -> &'static Words {
    if view.words.code == "zh" { &CHINESE } else { &ENGLISH }
}
